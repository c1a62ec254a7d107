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
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch, administration, pages]}]
  policyTypes: [Egress]
  egress:
    - ports: [{port: 5671}, {port: 15671}]
---
# Commands and pages ask a router for its health, and a watch for its events.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: administration-to-router
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [administration, pages]}]
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch]}]
      ports: [{port: 9419}, {port: 9439}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: router-from-administration
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch]}]
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [administration, pages]}]
      ports: [{port: 9419}, {port: 9439}]
