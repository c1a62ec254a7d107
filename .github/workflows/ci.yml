# Linted by actionlint and zizmor. It has not run on a forge yet.
name: Each change

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: Python ${{ matrix.python }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # That of .python-version, and the newest. On 3.15 pip compiles two packages; the build of orjson fetches Rust for itself.
        python: ["3.14", "3.15"]
    container:
      # The tests install Debian's tools, and make network and mount namespaces as root.
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init --shm-size 1g
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: bash .ci/run
