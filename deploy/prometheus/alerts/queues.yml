# The hub's own queues, and its publishes.
groups:
  - name: hub-queues
    rules:
      # One alert for a vhost, not one for each of its clients.
      - alert: HubShardWithoutConsumer
        expr: count by (vhost) (dispatch:consumers_unmuted:zero)
        for: 1m
        labels: {severity: critical, team: hub}
        annotations:
          summary: >-
            No worker reads {{ $value }} of the dispatch queues of {{ $labels.vhost }}
            {{- with printf "dispatch:consumers_unmuted:zero{vhost=%q}" $labels.vhost | query }}, such as
            {{ . | sortByLabel "queue" | first | label "queue" }}{{ end }}: the messages of these clients wait
          runbook_url: '{{ $externalLabels.runbooks }}#hubshardwithoutconsumer'
      - alert: HubShardBacklog
        expr: min_over_time(queue:messages_ready:max{queue=~"dispatch[.].+"}[5m]) > 1000
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'At least {{ $value }} messages of one client have waited in {{ $labels.queue }} of {{ $labels.vhost }} for five minutes'
          runbook_url: '{{ $externalLabels.runbooks }}#hubshardbacklog'
      # What is held is tried again each second, and for a moment it is not held then.
      - alert: HubShardStalled
        expr: sum by (vhost) (max_over_time(hubex_stalled_queues[1m])) > 0
        for: 2m
        labels: {severity: critical, team: hub}
        annotations:
          summary: '{{ $value }} dispatch queues of {{ $labels.vhost }} stand still: nothing takes the messages at their heads'
          runbook_url: '{{ $externalLabels.runbooks }}#hubshardstalled'
      - alert: HubSuspectInboxes
        expr: sum by (vhost) (hubex_suspect_inboxes) > 0
        for: 2m
        labels: {severity: warning, team: broker}
        annotations:
          summary: '{{ $value }} inboxes on {{ $labels.vhost }} do not confirm what is published to them'
          runbook_url: '{{ $externalLabels.runbooks }}#hubsuspectinboxes'
      - alert: HubPublishesSilent
        expr: sum by (vhost) (increase(hubex_publishes_total{outcome="silent"}[10m])) > 0
        labels: {severity: critical, team: broker}
        annotations:
          summary: '{{ $value | humanize }} publishes on {{ $labels.vhost }} had no answer: is a quorum lost?'
          runbook_url: '{{ $externalLabels.runbooks }}#hubpublishessilent'
      - alert: HubConfirmsSlow
        expr: vhost:hubex_confirm_seconds:p99_5m > 0.5
        for: 10m
        labels: {severity: warning, team: broker}
        annotations:
          summary: 'One publish in a hundred on {{ $labels.vhost }} waits more than {{ $value | humanizeDuration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubconfirmsslow'
