# Who gets the alerts. These keys replace those of the release's alertmanager.yml, which has the routes. It becomes a Secret.
global:
  smtp_smarthost: mail.example.org:25
  smtp_from: alertes@hub.example
receivers:
  - name: pager # critical alerts
    webhook_configs: [{url: "https://pager.example.org/hook"}]
  - name: hub
    email_configs: [{to: exploitation@hub.example, send_resolved: true}]
  - name: broker
    email_configs: [{to: broker@hub.example, send_resolved: true}]
  - name: partners
    email_configs: [{to: partenaires@hub.example, send_resolved: true}]
  - name: watchdog # a service outside that expects a call every minute
    webhook_configs: [{url: "https://outside.example.org/beat", send_resolved: false}]
