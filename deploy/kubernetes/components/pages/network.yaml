# From the Ingress controller alone, by the name of its namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pages
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: pages}
  policyTypes: [Ingress]
  ingress:
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
      ports: [{port: 9449}]
