# An evaluation on one host: one node of RabbitMQ, a private authority, everything on loopback. In production a node
# that dies would take all messages with it. One node is its own majority, and there is no other
# to send its clients to, so it has no balancer.
#
#   export COMPOSE_FILE=deploy/compose.yaml
#   docker compose up --detach               # --profile monitoring: with Prometheus and Alertmanager
#   docker compose exec administration hubex clients list
#   docker compose down --volumes            # nothing is left
# Real patient data need an encrypted volume: docs/concepts/data-protection.md#what-stays-on-disk.
name: hubex

x-hubex: &hubex
  image: hubex:6.0.0
  pull_policy: never # `certificates` builds it
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    HUBEX_BROKER__HOST: broker
    HUBEX_BROKER__PORT: 5671
    HUBEX_BROKER__PUBLIC_ADDRESS: localhost:5671
    HUBEX_BROKER__CA_FILE: tls/ca.pem
    HUBEX_BROKER__CERTIFICATE_FILE: tls/hubex-router.pem
    HUBEX_MANAGEMENT__URL: https://broker:15671
    HUBEX_MANAGEMENT__CA_FILE: tls/ca.pem
    HUBEX_MANAGEMENT__CERTIFICATE_FILE: tls/hubex-admin.pem
    HUBEX_MANAGEMENT__PASSWORD_FILE: admin.password
    HUBEX_MONITOR__PASSWORD_FILE: monitor.password
    HUBEX_WATCH__CERTIFICATE_FILE: tls/hubex-watch.pem
    HUBEX_WATCH__HOST: administration
    HUBEX_WATCH__TOKEN_FILE: watch.token
    # `hubex send` and `hubex recv` may be any test client here.
    HUBEX_DIRECTORY__CLIENTS_CERTIFICATES: tls/clients
    # `docker compose logs` has the audit lines, also those of `docker compose exec -e HUBEX_OPERATOR=NAME …`.
    HUBEX_LOG__AUDIT_TARGET: /proc/1/fd/1
    HUBEX_PACKS__FOLDER: /packs
  # The broker reads the revocation lists where `hubex pki revoke` writes them.
  volumes: ["site:/etc/hubex", "revocation-lists:/etc/hubex/tls/crl", "packs:/packs"]

services:
  # Passwords, certificates and the first directory, once. The certificates last a year.
  certificates:
    <<: *hubex
    # Only here, because builds of one tag race each other. The hub's other services all wait for this one.
    build: ..
    environment: {}
    tmpfs: [/tmp] # for the key that cluster.sh throws away
    volumes:
      - ./pki:/pki:ro
      - ./kubernetes/example/clients.toml:/first-directory.toml:ro
      - site:/etc/hubex
      - revocation-lists:/etc/hubex/tls/crl
      - broker-secrets:/srv/broker
      - router:/srv/router
      - packs:/packs
    entrypoint:
      - sh
      - -euc
      - |
        sh /pki/pilot.sh . broker localhost
        chmod a+r tls/crl/*
        mkdir -p /srv/broker/crl
        cp tls/ca.pem cluster.pem /srv/broker
        # Only a new broker uses its copy, so an old copy is better than one with which no node starts.
        if python -P -m deploy.pki.secret_check admin.password; then
          tr -d '\r\n' <admin.password >/srv/broker/admin.password
        fi
        [ -s /srv/broker/admin.password ]
        cp tls/servers/broker.pem /srv/broker/server.pem
        [ -s clients.toml ] || cat /first-directory.toml >clients.toml
        cp --parents tls/ca.pem tls/hubex-router.pem monitor.password /srv/router
        chmod -R g+rX /srv/broker

  broker:
    image: rabbitmq:4.3.8-management
    user: "999:999" # the image's user rabbitmq
    group_add: ["10001"] # may read what `certificates` gave it
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # The node's name, under which its data are kept.
    hostname: broker
    networks: {default: {aliases: [broker-nodes]}}
    depends_on:
      certificates: {condition: service_completed_successfully}
    mem_limit: &memory "4294967296" # 4 GiB, as a node of deploy/kubernetes
    environment:
      MEMORY_LIMIT_BYTES: *memory # containers.conf
    volumes:
      - ./rabbitmq/rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./rabbitmq/rabbitmq-env.conf:/etc/rabbitmq/rabbitmq-env.conf:ro
      - ./rabbitmq/hubex:/etc/rabbitmq/hubex:ro
      - ./rabbitmq/advanced.config:/etc/rabbitmq/advanced.config:ro
      - ./rabbitmq/enabled_plugins:/etc/rabbitmq/enabled_plugins:ro
      - ./rabbitmq/containers.conf:/etc/rabbitmq/conf.d/20-containers.conf:ro
      - broker-secrets:/etc/rabbitmq/tls:ro
      - revocation-lists:/etc/rabbitmq/tls/crl:ro
      - broker:/var/lib/rabbitmq
    ports: ["127.0.0.1:5671:5671", "127.0.0.1:15671:15671"]
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, -q, check_port_listener, "5671"]
      start_period: 60s # while it starts, a failure does not count
      start_interval: 2s
      interval: 30s
    # Longer than a node needs to write what it has in memory.
    stop_grace_period: 60s
    restart: unless-stopped

  # Vhosts, queues, users and rights; then it ends.
  setup:
    <<: *hubex
    depends_on:
      broker: {condition: service_healthy}
    environment:
      <<: *environment
      HUBEX_OPERATOR: compose-setup
    command: [topology, apply, --take]

  router:
    <<: *hubex
    depends_on:
      setup: {condition: service_completed_successfully}
    # Not `site`: a router gets neither the administrator's secrets nor the authority's key.
    volumes: ["router:/etc/hubex:ro", "packs:/packs:ro"]
    ports: ["127.0.0.1:9419:9419"]
    # workers.drain_seconds (20), and time to close.
    stop_grace_period: 30s
    restart: unless-stopped

  # `hubex watch`, whose file lies on the volume `site`; also the place for commands.
  administration:
    <<: *hubex
    depends_on:
      setup: {condition: service_completed_successfully}
    environment:
      <<: *environment
      HUBEX_WATCH__HOST: 0.0.0.0
      HUBEX_HTTP__HOST: router # whom `hubex health` asks
    command: [watch]
    networks: {default: {aliases: [watches]}}
    expose: ["9439"]
    # The image's check asks the router's pages.
    healthcheck: {disable: true}
    restart: unless-stopped

  # `docker compose exec test-interface hubex ihm invite --for NAME CLIENT…` prints a link to enter by. It shares
  # `site` with the administrator, to be any client at once: keep it on loopback.
  test-interface:
    <<: *hubex
    depends_on:
      setup: {condition: service_completed_successfully}
    environment:
      <<: *environment
      HUBEX_HTTP__HOST: router
      HUBEX_IHM__HOST: 0.0.0.0
      HUBEX_IHM__URL: http://localhost:9449
      # All clients here are there to be played with.
      HUBEX_IHM__VHOSTS: '["15-nexsis_v1.9"]'
    command: [ihm]
    ports: ["127.0.0.1:9449:9449"]
    healthcheck: {disable: true}
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.13.5
    profiles: [monitoring]
    volumes: ["./prometheus:/etc/prometheus:ro", "prometheus:/prometheus"]
    ports: ["127.0.0.1:9090:9090", "127.0.0.1:9093:9093"]
    restart: unless-stopped

  alertmanager:
    image: prom/alertmanager:v0.34.2
    profiles: [monitoring]
    # Prometheus finds it at 127.0.0.1, as on a plain machine.
    network_mode: service:prometheus
    volumes: ["./alertmanager:/etc/alertmanager:ro"]
    restart: unless-stopped

volumes:
  site:
  router:
  packs:
  revocation-lists:
  broker-secrets:
  broker:
  prometheus:
