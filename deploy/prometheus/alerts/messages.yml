# What becomes of messages. Counters are there at 0 from the start, so `increase` sees the first event.
# `hubex_muted` goes with the workers, and counters stay: `last_over_time` bridges their restart.
groups:
  - name: hub-messages
    rules:
      - alert: HubMessageParked
        expr: queue:messages_ready:max{queue="hub.parked"} > 0
        for: 1m
        labels: {severity: warning, team: hub}
        annotations:
          summary: '{{ $value }} messages are parked on {{ $labels.vhost }}; they go after 24 hours'
          runbook_url: '{{ $externalLabels.runbooks }}#hubmessageparked'
      - alert: HubParkedGrows
        # A sender's series begins with its first parked message. Positions and answers wake nobody.
        expr: |
          delta(queue:messages_ready:max{queue="hub.parked"}[30m]) > 10
          and on (vhost) sum by (vhost) (
            (increase(hubex_sender_messages_total{outcome="parked",traffic=~"case|status"}[30m])
              and hubex_sender_messages_total{outcome="parked",traffic=~"case|status"} offset 30m
              or hubex_sender_messages_total{outcome="parked",traffic=~"case|status"})
            unless on (sender) hubex_muted > 0) > 10
        for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: '{{ $value | humanize }} more messages are parked on {{ $labels.vhost }} than half an hour ago'
          runbook_url: '{{ $externalLabels.runbooks }}#hubparkedgrows'
      - alert: HubPoison
        expr: sum by (vhost) (increase(hubex_messages_parked_total{reason="poison"}[15m])) > 0
        labels: {severity: critical, team: hub}
        annotations:
          summary: 'A message on {{ $labels.vhost }} was given up after it had ended workers, and is parked'
          runbook_url: '{{ $externalLabels.runbooks }}#hubpoison'
      - alert: HubUnknownKey
        expr: sum by (vhost) (increase(hubex_messages_parked_total{reason="unknown_key"}[15m])) > 0
        labels: {severity: warning, team: partners}
        annotations:
          summary: 'A client on {{ $labels.vhost }} publishes with a key that belongs to nobody in the directory'
          runbook_url: '{{ $externalLabels.runbooks }}#hubunknownkey'
      - alert: HubRetryLadder
        expr: sum by (vhost) (increase(hubex_messages_retried_total[10m])) > 0
        for: 5m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'Messages on {{ $labels.vhost }} had to be retried in the last ten minutes'
          runbook_url: '{{ $externalLabels.runbooks }}#hubretryladder'
      - alert: HubDeadLetters
        expr: sum by (vhost, queue) (increase(hubex_dead_letters_total[15m])) > 0
        labels: {severity: warning, team: partners}
        annotations:
          summary: '{{ $value | humanize }} messages expired or were rejected in {{ $labels.queue }} of {{ $labels.vhost }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubdeadletters'
      # The routers count only the messages that are worth a page (docs/alerts.md#who-is-paged).
      - alert: HubReportsUndeliverable
        # Most series begin with their first event, and so above 0. After a restart such a series may come back with the
        # value that it had before: it is new if it has fewer samples than another series of its router.
        expr: |
          sum by (vhost, sender, party, recipient) (
            increase(hubex_unreported_total[15m]) > 0
            or (hubex_unreported_total > 0 unless last_over_time(hubex_unreported_total[1h] offset 15m))
            or (hubex_unreported_total > 0 and count_over_time(hubex_unreported_total[15m])
              < on (instance) group_left max by (instance) (count_over_time(hubex_workers_ready[15m]))))
          unless on (sender) last_over_time(hubex_muted[5m]) > 0
        labels: {severity: critical, team: hub}
        annotations:
          summary: >-
            {{ with $labels.recipient -}}
            {{ . }} may not have a message that it was sent on {{ $labels.vhost }}, and the sender was not told
            {{- else -}}
            Messages of {{ or $labels.party $labels.sender }} failed on {{ $labels.vhost }}, and it was not told
            {{- end }}
          runbook_url: '{{ $externalLabels.runbooks }}#hubreportsundeliverable'
      # A full quota wakes nobody by itself. If cases wait, HubClientWaiting or HubClientFloods pages.
      # The sender of unread answers has only answered what it was sent, so it is not named.
      - alert: HubClientOverQuota
        expr: |
          quota:hubex_used_unmuted:max1m{queue!~".+[.](ack|info)"} >= 0.5
          or max by (vhost, queue) (quota:hubex_used_unmuted:max1m{queue=~".+[.](ack|info)"}) >= 0.5
        labels: {severity: warning, team: partners}
        annotations:
          summary: >-
            {{ if $labels.sender -}}
            Messages of {{ or $labels.party $labels.sender }} wait in {{ $labels.queue }} on {{ $labels.vhost }},
            and fill {{ $value | humanizePercentage }} of their quota
            {{- else -}}
            {{ reReplaceAll "([.]in)?[.](ack|info)$" "" $labels.queue }} does not read {{ $labels.queue }} on
            {{ $labels.vhost }}: the answers of one sender fill {{ $value | humanizePercentage }} of their quota
            {{- end }}
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientoverquota'
      # A flood of cases or statuses that piles up in front of other senders' cases, or that does not end.
      - alert: HubClientFloods
        expr: |
          flood:hubex_flooding:max > 0
          and (
            quota:hubex_used_ratio:max > 0 and quota:hubex_used_ratio:max offset 30s > 0
            or flood:hubex_flooding:max offset 3m > 0)
          unless on (sender) last_over_time(hubex_muted[5m]) > 0
        keep_firing_for: 5m
        labels: {severity: critical, team: hub}
        annotations:
          summary: >-
            {{ or $labels.party $labels.sender }} floods {{ $labels.queue }} on {{ $labels.vhost }}: other cases
            for that recipient may wait behind its messages
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientfloods'
      # A flood that delays no case. The hub works off a full dispatch queue in less than three minutes, so
      # the backlog of an outage is no flood. Answers are a flood only if nobody has sent one to be answered.
      - alert: HubClientFloods
        expr: |
          max by (vhost, sender, party) (
            sender:hubex_messages:rate45s{traffic!="answer"} > 500
            or sender:hubex_messages:rate45s{traffic="answer"} > 500
              unless on () max_over_time(sender:hubex_messages:rate45s{traffic!="answer"}[15m]) > 100
            or sum by (vhost, sender, party) (rate(hubex_sender_messages_total{outcome=~"refused|no_conversion"}[45s])) > 50)
        for: 3m
        labels: {severity: warning, team: hub}
        annotations:
          summary: >-
            {{ or $labels.party $labels.sender }} floods {{ $labels.vhost }}: it sends far more than a control
            room does
          runbook_url: '{{ $externalLabels.runbooks }}#hubclientfloods'
      # The alert names each sender whose messages are mostly refused, and the vhost alone only if there is no such sender.
      # A sender's refusals for quota say nothing against what it sends, and have their own alert.
      # Nor do those for lack of a conversion, which count only for the vhost.
      - alert: HubRefusals
        expr: |
          (sum by (vhost, sender, party, editor) (increase(hubex_sender_messages_total{outcome="refused"}[15m]))
            / sum by (vhost, sender, party, editor) (increase(hubex_sender_messages_total{outcome!="dead_letter"}[15m])) > 0.5
            and sum by (vhost, sender, party, editor) (increase(hubex_sender_messages_total{outcome="refused"}[15m])) >= 5)
          or on (vhost) (
            vhost:hubex_refused:ratio15m > 0.2
            and sum by (vhost) (increase(hubex_messages_refused_total{code!="500"}[15m])) >= 10)
        for: 5m
        labels: {severity: warning, team: partners}
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the messages
            {{ with or $labels.party $labels.sender }}of {{ . }} {{ end }}on {{ $labels.vhost }} are refused
          runbook_url: '{{ $externalLabels.runbooks }}#hubrefusals'
      - alert: HubDeliverySlow
        expr: vhost:hubex_delivery_seconds:p99_5m > 1
        for: 10m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'One message in a hundred on {{ $labels.vhost }} takes more than {{ $value | humanizeDuration }}'
          runbook_url: '{{ $externalLabels.runbooks }}#hubdeliveryslow'
      - alert: HubNoTraffic
        expr: |
          sum(increase(hubex_messages_received_total[30m])) == 0
          and on () (hour() >= 8 < 16)
          and on () (day_of_week() > 0 < 6)
        for: 5m
        labels: {severity: warning, team: hub}
        annotations:
          summary: 'Not one message in half an hour of office hours'
          runbook_url: '{{ $externalLabels.runbooks }}#hubnotraffic'
