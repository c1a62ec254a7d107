# Linted by actionlint and zizmor. It has not run on a forge yet.
# The lock files must agree with each other, so they are written together, and not by Dependabot.
name: Newer Python packages

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  lock: # apart, without the right to write: resolving may run a package's code
    name: Write the lock files
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - run: ./hubex --help && bash requirements/update --upgrade
      - uses: actions/upload-artifact@v7
        with: {name: locks, path: requirements/*.lock}

  propose:
    name: Open a pull request
    needs: lock
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # pushes the branch
      pull-requests: write # proposes it
      actions: write # starts ci.yml, which a workflow's own push does not
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v8
        with: {name: locks, path: requirements}
      - run: |
          git diff --quiet && exit
          git switch --create "locks-$GITHUB_RUN_ID"
          git -c user.name=update.yml -c user.email= commit -m "Newer Python packages" requirements/*.lock
          gh auth setup-git
          git push --set-upstream origin HEAD
          gh pr create --fill
          gh workflow run ci.yml --ref "locks-$GITHUB_RUN_ID"
        env:
          GH_TOKEN: ${{ github.token }}
