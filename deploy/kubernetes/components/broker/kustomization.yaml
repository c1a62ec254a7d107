# RabbitMQ in three nodes, behind HAProxy. Leave it out where the site has a broker.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [../../../rabbitmq, ../../../haproxy, broker.yaml, balancer.yaml, services.yaml, network.yaml]
configMapGenerator:
  - name: rabbitmq-nodes
    files: [nodes.conf, join.escript]
