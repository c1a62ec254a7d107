# Certificates that end (docs/how-to/renew-a-certificate.md). The partners team is told a month before, the hub team a
# week before, and the pager a day before; each rule takes over from the one before it.
groups:
  - name: hub-certificates
    rules:
      - alert: HubCertificateEnds
        expr: |
          hubex_certificate_expires_seconds - time() < 30 * 86400
          and hubex_certificate_expires_seconds - time() >= 7 * 86400
        for: 5m
        labels: {severity: warning, team: partners}
        annotations:
          summary: 'The {{ $labels.use }} certificate of {{ $labels.name }} ends in {{ $value | humanizeDuration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubcertificateends'
      - alert: HubCertificateEnds
        expr: |
          hubex_certificate_expires_seconds - time() < 7 * 86400
          and hubex_certificate_expires_seconds - time() >= 86400
        for: 5m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'The {{ $labels.use }} certificate of {{ $labels.name }} ends in {{ $value | humanizeDuration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubcertificateends'
      - alert: HubCertificateEnds
        expr: |
          hubex_certificate_expires_seconds - time() < 86400
          unless (hubex_certificate_expires_seconds{use="client"} and on (name) hubex_muted > 0)
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'The {{ $labels.use }} certificate of {{ $labels.name }} ends within a day, or has ended'
          runbook_url: '{{ $externalLabels.runbooks }}#hubcertificateends'
      # An authority's list lasts about a week, and it publishes a new one each day. Lower these times for shorter lists.
      # One that has ended is HubUnhealthy's.
      - alert: HubRevocationListDay
        expr: min by (name) (hubex_revocation_list_ends_seconds) - time() < 3 * 86400 >= 86400
        for: 5m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'The revocation list of {{ $labels.name }} ends in {{ $value | humanizeDuration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubrevocationlistday'
      - alert: HubRevocationListDay
        expr: min by (name) (hubex_revocation_list_ends_seconds) - time() < 86400
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'The revocation list of {{ $labels.name }} ends within a day: then none of its clients can connect'
          runbook_url: '{{ $externalLabels.runbooks }}#hubrevocationlistday'
      # Two runs of the hourly fetch.
      - alert: HubRevocationFetchFails
        expr: max by (node) (hubex_revocation_fetch_failed) > 0
        for: 90m
        labels: {severity: warning, team: hub}
        annotations:
          summary: '{{ $labels.node }} gets no new revocation list: it lets in certificates that were revoked since'
          runbook_url: '{{ $externalLabels.runbooks }}#hubrevocationfetchfails'
