# Checked against its schema. It has not run on a forge yet.
version: 2
multi-ecosystem-groups:
  # One pull request changes Compose and Kubernetes, because a test wants the same versions in both.
  images:
    schedule: {interval: monthly}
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

  # The makers' images. Each site builds the image `hubex` itself. A later series of RabbitMQ must pass
  # its tests first (docs/concepts/broker.md#versions).
  - package-ecosystem: docker-compose
    directory: /deploy
    multi-ecosystem-group: images
    patterns: ["*"]
    cooldown: {default-days: 7}
    ignore:
      - dependency-name: hubex
      - {dependency-name: rabbitmq, versions: [">= 4.4"]}

  - package-ecosystem: docker
    directories: [/deploy/kubernetes/base, /deploy/kubernetes/components/*]
    multi-ecosystem-group: images
    patterns: ["*"]
    cooldown: {default-days: 7}
    ignore:
      - dependency-name: hubex
      - {dependency-name: rabbitmq, versions: [">= 4.4"]}
