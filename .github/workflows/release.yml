name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90 # four platforms and the tests, without a build cache
    outputs:
      digest: ${{ steps.digest.outputs.value }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Go derives the version from the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain line
          cache: false # a release must not depend on what other runs have cached
      - run: make -C deploy release
      - run: make test
      # Any job of this run can replace an artifact, but not another job's output.
      - id: digest
        run: echo "value=$(cat dist/SHA256SUMS dist/NOTES.md | sha256sum)" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          if-no-files-found: error
          path: |
            dist/hearth*
            dist/SHA256SUMS
            dist/NOTES.md

  # The documentation tools come from PyPI, so they run where they cannot change the packages or their checksums.
  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make site
      - run: tar -czf site.tar.gz -C dist --owner=0 --group=0 --transform "s/^site/hearth_${TAG#v}_docs/" site
      - uses: actions/upload-artifact@v4
        with:
          name: site
          if-no-files-found: error
          path: site.tar.gz

  # Only this job may write to the repository, and it runs none of the project's code.
  draft:
    needs: [build, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - uses: actions/download-artifact@v4
        with:
          name: site
          path: site # so that it replaces none of the other files
      - name: Check that the files are those that were built
        env:
          DIGEST: ${{ needs.build.outputs.digest }}
        run: |
          test "$(cat SHA256SUMS NOTES.md | sha256sum)" = "$DIGEST"
          sha256sum hearth* | sort | cmp - <(sort SHA256SUMS)
      - name: Add the documentation site
        run: |
          archive=hearth_${TAG#v}_docs.tar.gz
          cp site/site.tar.gz "$archive"
          sha256sum "$archive" >>SHA256SUMS
      - run: gh release create "$TAG" --draft --verify-tag --title "Hearth ${TAG#v}" --notes-file NOTES.md hearth* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
