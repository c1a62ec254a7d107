# These files as a ConfigMap for deploy/kubernetes. By its label the sidecar of Grafana's chart finds it.
configMapGenerator:
  - name: hubex-dashboards
    files: [hub.json, broker.json]
    options: {disableNameSuffixHash: true, labels: {grafana_dashboard: "1"}}
