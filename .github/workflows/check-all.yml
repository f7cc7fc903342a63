# Runs the shards of make check-all side by side, and then checks that the commit has passed every step.
name: Check all

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "shards=$(make shards | jq -Rc 'split(" ")')" >>"$GITHUB_OUTPUT"

  shard:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 100 # 90 for the shard
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.plan.outputs.shards) }}
    name: ${{ matrix.shard }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Go derives the packages' version from the tags, and make upgrade builds old commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain line
          cache-dependency-path: "**/go.sum"
      - name: Make room for Spark's releases, the tools and the build cache
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install the keys for the Debian images of the VMs
        run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
      - name: Restore stock Spark's results, each of which is named after a hash of its inputs
        if: matrix.shard == 'doctests'
        uses: actions/cache@v4
        with:
          path: .cache/doctests
          key: doctests-${{ github.run_id }}
          restore-keys: doctests-
      # The tests of deployments need root, and a tier fails if they skip.
      - run: sudo chown -R root . && sudo env "PATH=$PATH" "HOME=$HOME" make check-all SHARD=${{ matrix.shard }}
      - if: always()
        run: sudo chown -R "$USER" . ~/.cache
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: stamps-${{ matrix.shard }}-${{ github.run_attempt }}
          include-hidden-files: true
          path: .cache/stamps
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.shard }}-${{ github.run_attempt }}
          include-hidden-files: true
          path: |
            .cache/*.log
            **/testdata/rapid

  passed:
    needs: shard
    if: ${{ !cancelled() }} # after a failure too, to list what is missing
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: stamps-*
          merge-multiple: true
          path: .cache/stamps
      - run: make check-status
