name: Tools of the tests
description: Give a container of Python what the tests do not install themselves. Without it some would fail.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6 # builds kustomize
      with: {go-version: "1.27", cache: false}
    - uses: actions/setup-node@v6
      with: {node-version: 26, package-manager-cache: false}
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: 25}
    - shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        sh deploy/local/apt_install.sh maven
        HUBEX_PYTHON=/usr/local/bin/python3 ./hubex test --version
