name: Nightly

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
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "steps=$(make nightly-steps | jq -Rc 'split(" ")')" >>"$GITHUB_OUTPUT"

  # Together, the steps take longer than a job may. Those that assert timings also need an idle machine.
  run:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps) }}
    name: ${{ matrix.step }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Go derives the packages' version from the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain line
          cache-dependency-path: "**/go.sum"
      - name: Make room for Spark's releases, the tools and the build cache
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install the keys for the Debian images of the VMs
        if: matrix.step == 'vm'
        run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
      - name: Restore the corpus of earlier nights
        if: matrix.step == 'fuzz'
        uses: actions/cache@v4
        with:
          path: ~/.cache/go-build/fuzz
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      # The tests of deployments need root, and a tier fails if they skip.
      - run: sudo chown -R root . && sudo env "PATH=$PATH" "HOME=$HOME" make nightly STEPS=${{ matrix.step }}
      - if: always()
        run: sudo chown -R "$USER" . ~/.cache
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: nightly-${{ matrix.step }}
          include-hidden-files: true
          path: |
            .cache/*.log
            .cache/hunt
            .cache/chaos
            **/testdata/fuzz
            **/testdata/rapid
