# From the Ingress controller alone, by the name of its namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pages
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: administration}
  policyTypes: [Ingress]
  ingress:
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
      ports: [{port: 9449}]
---
# The overview shows a router's /health.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: overview-to-router
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: administration}
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app.kubernetes.io/name: router}}}]
      ports: [{port: 9419}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: router-from-overview
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: router}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: administration}}}]
      ports: [{port: 9419}]
