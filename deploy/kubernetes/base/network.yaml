# Nothing in the namespace may talk to anything, but for what the policies here and in the components allow. They add
# up.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing-else
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: names
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
    # 5353 is where the name servers of OpenShift listen.
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
---
# Wherever the broker is: certificates on both sides say who it is.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hubex-to-broker
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, administration]}]
  policyTypes: [Egress]
  egress:
    - ports: [{port: 5671}, {port: 15671}]
---
# `hubex health` and the overview show a router's /health.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: administration-to-router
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
  name: router-from-administration
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: router}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: administration}}}]
      ports: [{port: 9419}]
