# From the platform's Prometheus, by the name of its namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: platform-metrics
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch, broker]}]
  policyTypes: [Ingress]
  ingress:
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
      ports: [{port: 9419}, {port: 9439}, {port: 15692}]
