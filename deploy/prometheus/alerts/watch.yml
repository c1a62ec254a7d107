# The verdicts of `hubex watch` on the clients (docs/delivery.md#client-status). Every watch exports the same ones.
groups:
  - name: hub-watch
    rules:
      # Its only label is the client, so a new reason, vhost or watch does not start its time anew. The last verdict
      # holds for up to two minutes while no watch has been up to date for 45 s, or the broker does not answer it.
      # A client that is back within a minute wakes nobody: `for` adds the range, and the time to reconnect.
      - alert: HubClientWaiting
        expr: |
          max by (client) (
            max_over_time(hubex_client_waiting{test="false",reason!="blocked"}[30s]) > 0
            or last_over_time(hubex_client_waiting{test="false",reason!="blocked"}[2m]) > 0
              and on () (
                absent(count_over_time((hubex_watch_behind_seconds < 10)[45s:15s]) >= 3)
                or hubex_client_waiting{reason="unknown"}))
        for: 105s
        keep_firing_for: 2m
        labels: {severity: critical, team: partners}
        annotations:
          summary: >-
            {{ $its := printf "hubex_client_waiting{client=%q,reason!='blocked'}" $labels.client }}
            {{- $each := "max by (reason, vhost, phone)" }}{{ $phone := "" }}
            {{- $found := printf "%s (%s > 0) or on () %[1]s (last_over_time(%[2]s[2m]) > 0)" $each $its | query }}
            {{- range sortByLabel "vhost" $found }}
            {{- $labels.client }}
            {{ if eq .Labels.reason "not_connected" }}is not connected
            {{- else if eq .Labels.reason "link_down" }}is behind a link that is down or blocked
            {{- else if eq .Labels.reason "not_reading" }}is connected and does not read its messages
            {{- else if eq .Labels.reason "not_acknowledging" }}is connected and does not acknowledge its messages
            {{- else }}is late, and the broker does not say why{{ end }}:
            {{ printf "%.0f" .Value }} {{ if eq .Value 1.0 }}message waits{{ else }}messages wait{{ end }}
            on {{ .Labels.vhost }}. {{ $phone = .Labels.phone }}{{ end }}
            {{- with $phone }}Telephone: {{ . }}{{ else }}The directory has no telephone number for it{{ end }}
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientwaiting'
      # What no case waits for. A client that only sends, or reads now and then, is not missed.
      - alert: HubClientNotListening
        expr: |
          inbox:messages:max{queue=~".+[.](ack|info)"} > 0
            unless on (queue) label_replace(hubex_muted > 0, "queue", "$1", "name", "(.+)")
          or max by (client) (
            max_over_time(hubex_client_waiting{test="false",reason=~"not_connected|link_down"}[5m])) == 0
            and on (client) label_replace(
              avg_over_time((inbox:consumers:max{queue=~".+[.]message"} > bool 0)[7d:1h]) > 0.5,
              "client", "$1", "queue", "(.+?)([.]in)?[.]message")
        for: 15m
        labels: {severity: warning, team: partners}
        annotations:
          summary: >-
            {{ with $labels.client }}{{ . }} is usually connected, and has not been for 15 minutes; nothing waits yet
            {{- else }}{{ $labels.queue }} of {{ $labels.vhost }} has not been empty for 15 minutes: it holds
            {{ $value }}{{ end }}
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientnotlistening'
      # Health asks the broker, so it cannot know what Prometheus reaches. Without any router there is HubDown.
      - alert: HubClientsUnwatched
        expr: absent(hubex_watch_behind_seconds < 60) and on () up{job="hubex"} == 1
        for: 2m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'Prometheus reaches no watch that is up to date: nobody is paged for a control room that fails'
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientsunwatched'
      - alert: HubWatchForgets
        expr: |
          sum(
            increase(hubex_watch_forgotten_total[15m]) > 0
            or increase(hubex_watch_unreadable_total[15m]) > 0
            or increase(hubex_events_dropped_total[15m]) > 0)
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'The watch has lost sight of messages: if they are not acknowledged, their senders may get no notice'
          runbook_url: '{{ $externalLabels.runbooks }}#hubwatchforgets'
