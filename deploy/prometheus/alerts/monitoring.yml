# Whoever watches, watched.
groups:
  - name: hub-monitoring
    rules:
      - alert: Watchdog
        expr: vector(1)
        labels: {severity: none, team: hub}
        annotations:
          summary: 'Always there: when it stops coming, alerting itself is broken'
          runbook_url: '{{ $externalLabels.runbooks }}#watchdog'
      - alert: ScrapeDown
        expr: up{job!="hubex"} == 0
        for: 5m
        labels: {severity: warning, team: hub}
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }} cannot be read: alerts on it are blind'
          runbook_url: '{{ $externalLabels.runbooks }}#scrapedown'
      - alert: NotificationsFail
        expr: sum by (integration) (increase(alertmanager_notifications_failed_total[15m])) > 0
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'Alertmanager cannot deliver by {{ $labels.integration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#notificationsfail'
