# The broker's nodes.
groups:
  - name: hub-broker
    rules:
      # A Prometheus that stores nothing has no `up` at all. It knows nothing of the broker, and its BrokerDown would
      # silence the true alerts of the other Prometheuses.
      - alert: BrokerDown
        expr: sum(up{job="rabbitmq"}) == 0 or (absent(up{job="rabbitmq"}) and on () up)
        for: 30s
        labels: {severity: critical, team: broker}
        annotations:
          summary: 'No node of the broker answers: nothing passes the hub'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdown'
      # Not in monitoring.yml, which the Prometheus operator does not get. Its Prometheus may see only the hub's pods,
      # and when all are gone, this is its only page.
      - alert: PrometheusBlind
        expr: absent(up)
        for: 1m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'A Prometheus has no sample of any target: either it stores nothing, or the whole hub is gone'
          runbook_url: '{{ $externalLabels.runbooks }}#prometheusblind'
      # The forecast of an hour ago must agree, so that a single burst is no trend.
      - alert: BrokerDiskLow
        expr: |
          rabbitmq_disk_space_available_bytes < 2 * rabbitmq_disk_space_available_limit_bytes
          or rabbitmq_disk_space_available_bytes
            and predict_linear(rabbitmq_disk_space_available_bytes[6h], 86400)
              < rabbitmq_disk_space_available_limit_bytes
            and predict_linear(rabbitmq_disk_space_available_bytes[6h] offset 1h, 86400)
              < rabbitmq_disk_space_available_limit_bytes
        for: 5m
        labels: {severity: warning, team: broker}
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left: less than twice its limit, or too
            little for another day at this pace
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdisklow'
      - alert: BrokerFileDescriptors
        expr: rabbitmq_process_open_fds / rabbitmq_process_max_fds > 0.8
        for: 10m
        labels: {severity: warning, team: broker}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerfiledescriptors'
      # No exporter of RabbitMQ's shows `messages_dlx`; each router reads it in the management API.
      - alert: BrokerDeadLettersStuck
        expr: max by (vhost) (hubex_stuck_dead_letters) > 0
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: '{{ $value }} dead letters of {{ $labels.vhost }} do not reach the hub: nobody is told of them'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdeadlettersstuck'
      # No fault of the hub, and any client can bring it about: it wakes nobody.
      - alert: HubClientHeldMemory
        expr: max by (client) (hubex_guard_closed_seconds) > 0
        labels: {severity: warning, team: partners}
        annotations:
          summary: 'The broker has disconnected {{ $labels.client }}, which held too much of its memory'
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientheldmemory'
      - alert: BrokerMessagesDropped
        expr: sum by (instance) (increase(rabbitmq_global_messages_unroutable_dropped_total[15m])) > 0
        labels: {severity: critical, team: broker}
        annotations:
          summary: '{{ $labels.instance }} dropped {{ $value | humanize }} messages that no queue was bound for'
          runbook_url: '{{ $externalLabels.runbooks }}#brokermessagesdropped'
