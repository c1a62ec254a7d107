# The broker's nodes. Metric names are those that RabbitMQ 3.10 and 4.x share.
groups:
  - name: hub-broker
    rules:
      - alert: BrokerNodeDown
        expr: up{job="rabbitmq"} == 0
        for: 1m
        labels: {severity: critical, team: broker}
        annotations:
          summary: 'The broker node {{ $labels.instance }} does not answer'
          runbook_url: '{{ $externalLabels.runbooks }}#brokernodedown'
      - alert: BrokerDown
        expr: sum(up{job="rabbitmq"}) == 0 or absent(up{job="rabbitmq"})
        for: 30s
        labels: {severity: critical, team: broker}
        annotations:
          summary: 'No node of the broker answers: nothing passes the hub'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdown'
      - alert: BrokerQuorumAtRisk
        expr: |
          sum(up{job="rabbitmq"}) <= floor(count(up{job="rabbitmq"}) / 2) + 1
          and count(up{job="rabbitmq"}) >= 3
        for: 1m
        labels: {severity: critical, team: broker}
        annotations:
          summary: 'Only {{ $value }} nodes of the broker are left: one more and quorum queues stop'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerquorumatrisk'
      - alert: BrokerNodesApart
        # Of those that are up: one that is down is BrokerNodeDown's.
        expr: sum by (instance) (erlang_vm_dist_node_state == bool 3) < scalar(sum(up{job="rabbitmq"})) - 1
        for: 5m
        labels: {severity: critical, team: broker}
        annotations:
          summary: '{{ $labels.instance }} sees only {{ $value }} other nodes: a partition?'
          runbook_url: '{{ $externalLabels.runbooks }}#brokernodesapart'
      - alert: BrokerMemoryAlarm
        expr: max_over_time(rabbitmq_alarms_memory_used_watermark[1m]) > 0
        labels: {severity: critical, team: broker}
        annotations:
          summary: '{{ $labels.instance }} has a memory alarm: publishers stand still'
          runbook_url: '{{ $externalLabels.runbooks }}#brokermemoryalarm'
      - alert: BrokerDiskAlarm
        expr: max_over_time(rabbitmq_alarms_free_disk_space_watermark[1m]) > 0
        labels: {severity: critical, team: broker}
        annotations:
          summary: '{{ $labels.instance }} has a disk alarm: publishers stand still'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdiskalarm'
      - alert: BrokerDiskLow
        expr: rabbitmq_disk_space_available_bytes < 2 * rabbitmq_disk_space_available_limit_bytes
        for: 5m
        labels: {severity: warning, team: broker}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left, not twice its limit'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdisklow'
      - alert: BrokerDiskFills
        expr: |
          predict_linear(rabbitmq_disk_space_available_bytes[6h], 86400) < rabbitmq_disk_space_available_limit_bytes
        for: 1h
        labels: {severity: warning, team: broker}
        annotations:
          summary: 'The disk of {{ $labels.instance }} will reach its limit within a day'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerdiskfills'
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
      # A shovel that does not connect shows as `starting`, with no reason, and the exporter of 3.x has no shovels.
      - alert: BrokerLinkBroken
        expr: min by (vhost, client) (hubex_link_up) == 0
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'The link to {{ $labels.client }} on {{ $labels.vhost }} is broken: its messages wait here'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerlinkbroken'
      # These three come from the guard in each node (deploy/rabbitmq/README.md), by way of the routers.
      - alert: BrokerWithoutGuard
        expr: min by (node) (hubex_broker_guarded) == 0
        for: 5m
        labels: {severity: warning, team: broker}
        annotations:
          summary: '{{ $labels.node }} has no guard: one client can stop the hub'
          runbook_url: '{{ $externalLabels.runbooks }}#brokerwithoutguard'
      - alert: BrokerAcceptsAmqp10
        expr: max by (node) (hubex_broker_accepts_amqp10) == 1
        labels: {severity: warning, team: broker}
        annotations:
          summary: '{{ $labels.node }} accepts AMQP 1.0: clients can send what the hub cannot read'
          runbook_url: '{{ $externalLabels.runbooks }}#brokeracceptsamqp10'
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
