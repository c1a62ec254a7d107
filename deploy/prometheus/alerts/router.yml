# The hub's health, and the routers that report it.
groups:
  - name: hub-router
    rules:
      # Before HubUnhealthy and HubRouterDown, which it silences. Without any `up` there is PrometheusBlind.
      - alert: HubDown
        expr: sum(hubex_workers_ready) == 0 or (absent(hubex_workers_ready) and on () up)
        for: 1m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'No worker of any router is ready: nothing passes the hub, messages wait in their dispatch queues'
          runbook_url: '{{ $externalLabels.runbooks }}#hubdown'
      # All routers see the same broker, and make one alert of each part. A part that is bad now and then counts as bad
      # throughout. One minute of it wakes nobody: a restart takes less, and so does a message held in strict order.
      # The page for a broken link has the label `client`, and also stands for the cases that wait for that link.
      - alert: HubUnhealthy
        expr: |
          (max by (kind, name) (max_over_time(hubex_health{kind!="link"}[30s]))
            or label_replace(
              max by (kind, name) (max_over_time(hubex_health{kind="link"}[30s])), "client", "$1", "name", "(.+?) [(].+")) > 0
          unless on (kind, name) (
            label_replace(hubex_health{kind="link"}, "sender", "$1", "name", "(.+?) [(].+")
            and on (sender) hubex_muted > 0)
        for: 105s
        labels: {severity: critical, team: hub}
        annotations:
          summary: >-
            {{ $labels.kind }} {{ $labels.name }} is {{ if ge $value 2.0 }}DOWN{{ else }}DEGRADED{{ end }}
            {{- with printf "hubex_health_reason_info{kind=%q,name=%q}" $labels.kind $labels.name | query }}:
            {{ . | first | label "why" }} (says {{ . | first | label "instance" }}){{ end }}
            {{- with printf "hubex_watch_stuck_messages{client=%q,recipients!=''}" $labels.client | query }}.
            Messages wait, including those for {{ . | first | label "recipients" }}{{ end }}
          runbook_url: '{{ $externalLabels.runbooks }}#{{ $labels.kind | reReplaceAll " " "-" }}'
      - alert: HubRouterDown
        expr: up{job="hubex"} == 0
        for: 2m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'The router at {{ $labels.instance }} does not answer: the others have to do its work'
          runbook_url: '{{ $externalLabels.runbooks }}#hubrouterdown'
      - alert: HubWorkerRestarts
        expr: sum by (instance) (increase(hubex_worker_restarts_total[15m])) > 3
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'Workers of {{ $labels.instance }} die: {{ $value | humanize }} restarts in 15 minutes'
          runbook_url: '{{ $externalLabels.runbooks }}#hubworkerrestarts'
      - alert: HubEventLoopLate
        expr: hubex_loop_lag_seconds > 1
        for: 2m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'An event loop of {{ $labels.instance }} is {{ $value | humanizeDuration }} late'
          runbook_url: '{{ $externalLabels.runbooks }}#hubeventlooplate'
