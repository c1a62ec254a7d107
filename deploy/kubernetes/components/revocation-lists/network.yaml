apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: revocation-lists
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: revocation-lists}
  policyTypes: [Egress]
  egress:
    # The distribution points, the API server of Kubernetes, and the broker's management API.
    - ports: [{port: 80}, {port: 443}, {port: 6443}, {port: 15671}]
