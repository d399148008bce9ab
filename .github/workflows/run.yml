# The steps that the three runs share.
name: run
on:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of .ci/run
        type: string
        required: true
      minutes:
        description: The job's limit of time
        type: number
        required: true
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: golang:1.26-bookworm # the checks use the tools of Debian 12
      options: --init --privileged # for network namespaces, mounts and containers
      volumes: [/var/lib/docker]
    env:
      ARGUMENTS: ${{ inputs.arguments }}
      DOCKER_HOST: unix:///run/docker-tests.sock
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - name: Start a Docker daemon that shares the job's files and loopback
        if: inputs.arguments == 'release'
        run: |
          .ci/run tools
          dockerd --host "$DOCKER_HOST" >/tmp/dockerd.log 2>&1 &
      - run: echo "$ARGUMENTS" | xargs .ci/run
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: evidence
          if-no-files-found: ignore
          path: |
            finds
            /tmp/dunlin-ci.*/*.log
            /tmp/dunlin-ci.*/*.out
