# Linted by actionlint and zizmor. It has not run on a forge yet.
name: Each night

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    name: New seeds ${{ matrix.tier }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        tier: ["", --ci, --long]
    container:
      image: python:3.14-bookworm
      options: --privileged --init --shm-size 1g # as in ci.yml
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: ./hubex test --nightly ${TIER:+"$TIER"}
        env:
          TIER: ${{ matrix.tier }}
      - run: bash .ci/audit # a vulnerability becomes known without a change of ours
        if: ${{ !cancelled() && matrix.tier == '' }}
