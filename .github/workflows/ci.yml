name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make lint-languages reads the history of tools/lint/exempt.txt
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain line
          cache-dependency-path: "**/go.sum"
      # The tests of deployments need root, and CI fails if they skip.
      - run: sudo chown -R root . && sudo env "PATH=$PATH" "HOME=$HOME" .ci/run

  # The Makefile needs GNU tools, so this job calls go itself. The packages are its MACOS_PACKAGES.
  macos:
    runs-on: macos-15
    timeout-minutes: 20
    env:
      CGO_ENABLED: "0"
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain line
      - run: go build -o bin/hearth ./cmd/hearth
      - run: go test -short ./cmd/internal/{bundle,loginfile} ./cmd/internal/cli/{cluster,cmdutil,job,jobwatch,logs,operator,schedule,secret,spark,submit,user}
      - name: Smoke test
        run: |
          bin/hearth version | grep darwin
          bin/hearth cluster init "$RUNNER_TEMP/prod" 10.0.0.1 10.0.0.2 10.0.0.3 | grep "log in as $USER"
          bin/hearth cluster renew "$RUNNER_TEMP/prod"
          bin/hearth status --masters 127.0.0.1:1 --timeout 1s 2>&1 | grep 'no response from any master'
          bin/hearth master --data-dir trial 2>&1 | grep 'needs Linux'
