# Checked against its schema. It has not run on a forge yet.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/tools]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}

  # Releases beyond the bounds of pyproject.toml: run `bash requirements/update` on its branch.
  # workflows/update.yml brings those within the bounds.
  - package-ecosystem: pip
    directory: /
    versioning-strategy: increase-if-necessary
    schedule: {interval: monthly}
    cooldown: {default-days: 7}

  # Run `sh make.sh` there on its branch.
  - package-ecosystem: npm
    directory: /web/vendor
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      pages: {patterns: ["*"]}

  # Run `bash .ci/javascript --fix` on its branch.
  - package-ecosystem: npm
    directory: /
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      checks: {patterns: ["*"]}

  - package-ecosystem: maven
    directory: /examples
    schedule: {interval: monthly}
    cooldown: {default-days: 7}

  - package-ecosystem: docker
    directory: /
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
