# These keys replace those of the release's prometheus.yml.
global:
  external_labels:
    runbooks: https://hub.example/docs/alerts.md # where your team reads docs/alerts.md
