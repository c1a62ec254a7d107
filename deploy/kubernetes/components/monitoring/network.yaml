# Alertmanager writes to whoever is on call, wherever that is.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: monitoring
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: monitoring}
  policyTypes: [Egress]
  egress: [{}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: metrics
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch, broker]}]
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: monitoring}}}]
      ports: [{port: 9419}, {port: 9439}, {port: 15692}]
