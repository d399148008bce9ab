name: release
on:
  workflow_dispatch:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  release:
    uses: ./.github/workflows/run.yml
    with:
      arguments: release
      minutes: 180
