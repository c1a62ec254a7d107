# Prometheus and Alertmanager. Leave it out where the site has its own, and give that one deploy/prometheus/alerts.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [../../../prometheus, ../../../alertmanager, monitoring.yaml, network.yaml]
configMapGenerator:
  - name: monitoring-merge
    files: [merge.py]
