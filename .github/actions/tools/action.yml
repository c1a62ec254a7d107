name: Tools of the tests
description: Give a container of Python what the tests do not install themselves. Without it some would fail.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6 # builds kustomize
      with: {go-version: stable, cache: false}
    - uses: actions/setup-node@v6
      with: {node-version: lts/*, package-manager-cache: false}
    - shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        sh deploy/local/apt_install.sh default-jdk-headless maven
        HUBEX_PYTHON=/usr/local/bin/python3 ./hubex test --version
