# The jobs of deploy/prometheus/prometheus.yml, by whose names the rules know them.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: router
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: router}
  podMetricsEndpoints:
    - port: http
      interval: 15s
      relabelings: [{targetLabel: job, replacement: hubex}]
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: watch
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: watch}
  podMetricsEndpoints:
    - port: http
      interval: 15s
      relabelings: [{targetLabel: job, replacement: hubex-watch}]
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: broker
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: broker}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings: [{targetLabel: job, replacement: rabbitmq}]
    - port: metrics
      interval: 30s
      path: /metrics/detailed
      params: {family: [queue_coarse_metrics, queue_consumer_count]}
      relabelings: [{targetLabel: job, replacement: rabbitmq-queues}]
