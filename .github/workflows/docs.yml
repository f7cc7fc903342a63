# Publishes the documentation site. In the repository's settings, the source of Pages must be "GitHub Actions".
name: Documentation

on:
  release:
    types: [published]
  workflow_dispatch:

permissions:
  contents: read

concurrency: pages

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make site
      - uses: actions/upload-pages-artifact@v3
        with:
          path: dist/site

  # Only this job may publish, and it runs none of the project's code. The environment must allow release tags.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
