# Who is told of what. Of a site's own are: the mail server, the addresses, and the webhooks' URLs.
#
# critical  the pager at once, and the team's mail
# warning   the team's mail and webhook, which can wait for working hours
# none      the watchdog: a message a minute to a service outside, which calls when it stays away
global:
  resolve_timeout: 5m
  # A redirect is a failed delivery: a login page at its end would answer 200, and nobody would be paged.
  # A receiver's own http_config replaces this one as a whole, so each repeats it.
  http_config: {follow_redirects: false}
  smtp_smarthost: 127.0.0.1:25
  smtp_from: alertes@hub.example
  smtp_require_tls: false

route:
  receiver: hub
  group_by: [alertname, vhost]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    - matchers: [alertname = Watchdog]
      receiver: watchdog
      group_wait: 0s
      group_interval: 1m
      # Alertmanager repeats at the first tick at which MORE than this has passed.
      repeat_interval: 50s
    # An old backup delays no message, so it wakes nobody.
    - matchers: [alertname = HubUnhealthy, kind = backup]
      receiver: hub
    # One page for each client or party whose cases do not get through, so that an open page hides no other.
    # These times are part of the three minutes of docs/delivery/watch.md#outages.
    - matchers: [severity = critical, 'client != ""']
      receiver: pager
      group_by: [client, party, queue]
      group_wait: 5s
      group_interval: 10s
      repeat_interval: 1h
      continue: true
    - matchers: [severity = critical, 'client = ""']
      receiver: pager
      # One page for all vhosts, and for all parts of health that one cause has hit.
      group_by: [alertname]
      group_wait: 20s
      group_interval: 1m
      repeat_interval: 1h
      continue: true
    - matchers: [alertname = HubUnhealthy, 'kind =~ "broker node|members|balancer"']
      receiver: broker
    - matchers: [team = broker]
      receiver: broker
    - matchers: [team = partners]
      receiver: partners
      # One mail for a vendor's whole outage, not one an inbox.
      group_by: [alertname]
    - matchers: [team = hub]
      receiver: hub

receivers:
  - name: pager
    webhook_configs:
      - url: http://127.0.0.1:9095/pager
        http_config: {follow_redirects: false}
        send_resolved: true
  - name: hub
    email_configs:
      - to: exploitation@hub.example
        send_resolved: true
    webhook_configs:
      - url: http://127.0.0.1:9095/hub
        http_config: {follow_redirects: false}
        send_resolved: true
  - name: broker
    email_configs:
      - to: broker@hub.example
        send_resolved: true
    webhook_configs:
      - url: http://127.0.0.1:9095/broker
        http_config: {follow_redirects: false}
        send_resolved: true
  - name: partners
    email_configs:
      - to: partenaires@hub.example
        send_resolved: true
    webhook_configs:
      - url: http://127.0.0.1:9095/partners
        http_config: {follow_redirects: false}
        send_resolved: true
  - name: watchdog
    webhook_configs:
      - url: http://127.0.0.1:9096/watchdog
        http_config: {follow_redirects: false}
        send_resolved: false

# A cause silences its consequences, and nothing else: one machine of several that is down leaves the others' alerts
# alone, and those that tell that nobody has taken over.
inhibit_rules:
  # Without the broker nothing else can be well.
  - source_matchers: [alertname = BrokerDown]
    target_matchers: ['alertname =~ "Hub.+|ScrapeDown"']
  # A node that is away, or has an alarm, holds up publishes; and its exporter may be gone.
  - source_matchers: [alertname = HubUnhealthy, kind = "broker node"]
    target_matchers: ['alertname =~ "HubPublishesSilent|HubDeliverySlow|HubConfirmsSlow"']
  - source_matchers: [alertname = HubUnhealthy, kind = "broker node"]
    target_matchers: [alertname = ScrapeDown, 'job =~ "rabbitmq.*"']
  # Without any worker anywhere no dispatch queue is read.
  - source_matchers: [alertname = HubDown]
    target_matchers: ['alertname =~ "HubRouterDown|HubWorkerRestarts|HubClientsUnwatched|HubShard.+|HubNoTraffic|HubDeliverySlow"']
  - source_matchers: [alertname = HubDown]
    target_matchers: [alertname = HubUnhealthy, 'kind =~ "hub|replica|queues"']
  # One router of several that is down.
  - source_matchers: [alertname = HubRouterDown]
    target_matchers: [alertname = HubWorkerRestarts]
    equal: [instance]
  - source_matchers: [alertname = HubRouterDown]
    target_matchers: [alertname = HubUnhealthy, kind = replica]
  # Health names the queue that stands still, and who holds it.
  - source_matchers: [alertname = HubUnhealthy, kind = queues]
    target_matchers: ['alertname =~ "HubShardStalled|HubShardWithoutConsumer"']
  # Health says why the watch does not work.
  - source_matchers: [alertname = HubUnhealthy, kind = watch]
    target_matchers: [alertname = HubClientsUnwatched]
  # The page about many parked messages makes the warning about them needless.
  - source_matchers: [alertname = HubParkedGrows]
    target_matchers: [alertname = HubMessageParked]
    equal: [vhost]
