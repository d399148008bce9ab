name: search
on:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * *"
permissions:
  contents: read
jobs:
  search:
    uses: ./.github/workflows/run.yml
    with:
      arguments: search 1h
      minutes: 120
