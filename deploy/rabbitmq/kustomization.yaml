# These files as ConfigMaps for deploy/kubernetes.
configMapGenerator:
  - name: rabbitmq
    files: [rabbitmq.conf, rabbitmq-env.conf, advanced.config, enabled_plugins, containers.conf]
  - name: rabbitmq-hubex
    files:
      - hubex/cluster-tls.config
      - hubex/hubex_blocks.erl
      - hubex/hubex_check.erl
      - hubex/hubex_compaction.erl
      - hubex/hubex_consumers.erl
      - hubex/hubex_failover.erl
      - hubex/hubex_guard.erl
      - hubex/hubex_members.erl
      - hubex/hubex_node.erl
      - hubex/hubex_order.erl
      - hubex/hubex_publishes.erl
      - hubex/hubex_storage.erl
      - hubex/hubex_tls.erl
      - hubex/hubex_tls_files.erl
      - hubex/hubex_tls_lists.erl
      - hubex/hubex_tls_partners.erl
      - hubex/hubex_tls_revoked.erl
      - hubex/hubex_tls_trial.erl
      - hubex/hubex_tls_verdict.erl
      - hubex/hubex_tls_x509.erl
      - hubex/hubex_waits.erl
