# For a platform with RabbitMQ's Cluster Operator. List it after the component `broker`: it replaces that one's nodes, and keeps its
# configuration, its Erlang modules, its balancer and its network policies. docs/how-to/install-on-kubernetes.md has the rest.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [cluster.yaml]
configurations: [names.yaml]
patches:
  # The operator makes these three.
  - patch: "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: broker}, $patch: delete}"
  - patch: "{apiVersion: v1, kind: Service, metadata: {name: broker}, $patch: delete}"
  - patch: "{apiVersion: v1, kind: Service, metadata: {name: broker-nodes}, $patch: delete}"
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: balancer}
      spec:
        template:
          spec:
            containers:
              - name: haproxy
                env:
                  # Kubernetes expands only the variables that come earlier in the list.
                  - {name: NAMESPACE}
                  - {name: NODES}
                  - {name: HUBEX_NODE_1, value: broker-server-0.$(NODES)}
                  - {name: HUBEX_NODE_2, value: broker-server-1.$(NODES)}
                  - {name: HUBEX_NODE_3, value: broker-server-2.$(NODES)}
  # The operator's nodes ask the API server of Kubernetes for their peers.
  - target: {kind: NetworkPolicy, name: broker}
    patch: |
      - {op: add, path: /spec/egress/-, value: {ports: [{port: 443}, {port: 6443}]}}
