# Linted by actionlint and zizmor. It has not run on a forge yet.
name: A release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    name: Check
    uses: ./.github/workflows/ci.yml

  long:
    name: Long tests
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: python:3.14-bookworm
      options: --privileged --init --shm-size 1g # as in ci.yml
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: ./hubex test --long

  bounds:
    name: Newest and lowest allowed libraries
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - run: bash .ci/bounds

  build:
    name: Build wheel, image and site
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - run: ./hubex test --version
      - name: Wheel, list of components and lock files
        run: |
          .venv/bin/python -P -m hatchling build -t wheel
          ls "dist/hubex-${GITHUB_REF_NAME#v}-py3-none-any.whl" # fails unless the tag names the version
          .venv/bin/python .ci/sbom.py
          cp requirements/{hub,otel}.lock dist
      - name: Image
        shell: bash # with pipefail
        run: |
          docker build -t "hubex:${GITHUB_REF_NAME#v}" .
          docker save "hubex:${GITHUB_REF_NAME#v}" | gzip >"dist/hubex-${GITHUB_REF_NAME#v}-image.tar.gz"
      - name: Site
        run: bash .ci/site
      - uses: actions/upload-artifact@v7
        with: {name: dist, path: dist}
      - uses: actions/upload-pages-artifact@v5
        with: {path: build/site}

  # The jobs that may write run no code of the project or of its packages.
  publish:
    name: Publish the files
    needs: [check, long, bounds, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # makes the release
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag \
            --notes "Read [the changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md) first."
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

  site:
    name: Publish the site
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      pages: write # replaces the site
      id-token: write # proves that this workflow built it
    steps:
      - uses: actions/deploy-pages@v5
