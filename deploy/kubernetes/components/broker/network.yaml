apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: broker
spec:
  podSelector: &broker
    matchLabels: {app.kubernetes.io/name: broker}
  policyTypes: [Ingress, Egress]
  ingress:
    # AMQP, the management API and the check, for the balancer alone.
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: balancer}}}]
      ports: [{port: 5671}, {port: 15671}, {port: 15690}]
    # Erlang between the nodes: names, the cluster, its streams' replication, and its tools.
    - from: [{podSelector: *broker}]
      ports: [{port: 4369}, {port: 25672}, {port: 6000, endPort: 6500}, {port: 35672, endPort: 35682}]
  egress:
    - to: [{podSelector: *broker}]
      ports: [{port: 4369}, {port: 25672}, {port: 6000, endPort: 6500}, {port: 35672, endPort: 35682}]
    # The shovels of links to other hubs, wherever those are.
    - ports: [{port: 5671}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: balancer
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: balancer}
  policyTypes: [Ingress, Egress]
  ingress:
    # AMQP with certificates, for anybody.
    - ports: [{port: 5671}]
    # The management API for the hub.
    - from:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [router, watch, administration, pages, backup, revocation-lists]}]
      ports: [{port: 15671}]
  egress:
    - to: [{podSelector: {matchLabels: {app.kubernetes.io/name: broker}}}]
      ports: [{port: 5671}, {port: 15671}, {port: 15690}]
---
# As loadBalancerSourceRanges of the service.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: broker-administration
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: balancer}
  policyTypes: [Ingress]
  ingress:
    - from: [{ipBlock: {cidr: 127.0.0.1/32}}]
      ports: [{port: 15671}]
