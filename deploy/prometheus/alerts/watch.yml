# `hubex watch`, and the events that the workers send to it.
groups:
  - name: hub-watch
    rules:
      - alert: HubUnacknowledged
        expr: hubex_watch_late_pairs > 0
        for: 1m
        labels: {severity: warning, team: partners}
        annotations:
          summary: >-
            {{ $value }} pairs of actors on {{ $labels.vhost }} have messages that were not acknowledged for five
            minutes; which, and how many: hubex trace --late
          runbook_url: '{{ $externalLabels.runbooks }}#hubunacknowledged'
      - alert: HubWatchBlind
        expr: |
          hubex_watch_connected == 0
          or hubex_watch_heard_age_seconds > 60
          or up{job="hubex-watch"} == 0
        for: 2m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'The watch at {{ $labels.instance }} hears nothing: nobody knows what is acknowledged'
          runbook_url: '{{ $externalLabels.runbooks }}#hubwatchblind'
      - alert: HubWatchForgets
        expr: sum(increase(hubex_watch_forgotten_total[15m])) > 0
        labels: {severity: warning, team: hub}
        annotations:
          summary: >-
            {{ $value | humanize }} messages were given up by the watch: whether they were
            acknowledged nobody can tell
          runbook_url: '{{ $externalLabels.runbooks }}#hubwatchforgets'
      - alert: HubEventsDropped
        expr: sum(increase(hubex_events_dropped_total[15m])) > 0
        labels: {severity: warning, team: hub}
        annotations:
          summary: '{{ $value | humanize }} events did not reach the queue of the watch: are the broker and its topology well?'
          runbook_url: '{{ $externalLabels.runbooks }}#hubeventsdropped'
