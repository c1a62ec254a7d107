# These files as a ConfigMap for deploy/kubernetes.
configMapGenerator:
  - name: rabbitmq
    files: [rabbitmq.conf, rabbitmq-env.conf, advanced.config, hubex_check.erl, hubex_guard.escript,
            hubex_consumers.erl, hubex_members.erl, hubex_pace.erl, enabled_plugins, containers.conf]
