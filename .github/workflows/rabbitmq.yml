# Linted by zizmor. It has not run on a forge yet.
# The Erlang modules of deploy/rabbitmq/hubex call internal functions of RabbitMQ, which any release may change. The other
# workflows use the pinned RabbitMQ. This one uses the newest release that Debian unstable has packaged.
name: Newest RabbitMQ

on:
  schedule:
    - cron: "29 3 * * 2"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  modules:
    name: Tests of the Erlang modules
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: python:3.11-bookworm
      options: --privileged --init --shm-size 1g # as in ci.yml
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - name: Install RabbitMQ, and show its version
        run: |
          sh deploy/local/apt_install.sh debootstrap
          sh tests/support/unstable.sh /opt/unstable
          chroot /opt/unstable dpkg-query --show rabbitmq-server erlang-base
      # tests/unit/deploy/test_rabbitmq_workflow.py checks this list.
      - run: >-
          sh tests/support/unstable.sh /opt/unstable ./hubex test -rsfE
          tests/broker/deploy/test_shipped_files.py
          tests/broker/security/test_guard.py
          tests/broker/security/test_neighbours.py
          tests/broker/security/test_publishes.py
          tests/broker/security/test_readers.py
          tests/broker/security/test_revocation_lists.py
          tests/cluster/test_balancer.py
          tests/cluster/test_between_nodes.py
          tests/cluster/test_members.py
