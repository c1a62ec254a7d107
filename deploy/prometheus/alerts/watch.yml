# The verdicts of `hubex watch` on the clients (docs/delivery/watch.md#client-status). Every watch exports the same ones.
groups:
  - name: hub-watch
    rules:
      # The watch has already waited, so there is no `for` (docs/delivery/watch.md#outages). Each outage is one alert, whichever
      # watch reports it and however the client's status changes. It holds while no watch has been up to date for 45 s.
      # A broken link that has paged does not page again.
      - alert: HubClientWaiting
        expr: |
          max by (client, party, vhost, fault) (
            hubex_watch_stuck_messages
            or last_over_time(hubex_watch_stuck_messages[2m])
              and on () absent(count_over_time((hubex_watch_behind_seconds < 10)[45s:15s]) >= 3)) > 0
          unless on (client, party, vhost) label_replace(
            ALERTS{alertname="HubUnhealthy",kind="link",alertstate="firing"}, "vhost", "$1", "name", ".+? [(](.+)[)]")
        keep_firing_for: 90s
        labels: {severity: critical, team: partners}
        annotations:
          summary: >-
            {{ $its := printf "hubex_watch_stuck_messages{client=%q,party=%q,vhost=%q,fault=%q}"
            $labels.client $labels.party $labels.vhost $labels.fault }}
            {{- $details := (printf "%s or on () last_over_time(%[1]s[5m])" $its | query | first).Labels }}
            {{- with $labels.party }}{{ . }} behind {{ end }}{{ $labels.client }}
            {{ if eq $labels.fault "rejected" }}rejects its cases
            {{- else if eq $labels.fault "skipped" }}has left messages unacknowledged
            {{- else if eq $labels.fault "unacknowledged" }}does not acknowledge its messages
            {{- else if eq $details.reason "not_connected" }}is not connected
            {{- else if eq $details.reason "link_down" }}is behind a link that is down or blocked
            {{- else if eq $details.reason "not_reading" }}is connected and does not read its messages
            {{- else if eq $details.reason "busy" }}is working through a backlog
            {{- else if eq $details.reason "unknown" }}is late, and the broker does not say why
            {{- else }}is connected and has not taken some messages{{ end }}:
            {{ printf "%.0f" $value }} did not get through on {{ $labels.vhost }}
            {{- with $details.recipients }}, including those for {{ . }}{{ end }}.
            {{ with $details.phone }}Telephone{{ if $labels.party }} of the partner hub{{ end }}: {{ . }}
            {{- else }}The directory has no telephone number for it{{ end }}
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
