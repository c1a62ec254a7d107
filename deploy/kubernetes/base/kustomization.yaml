# The hub's own part: routers, watches and administration. It runs on every cluster, with any RabbitMQ.
resources: [router.yaml, watch.yaml, administration.yaml, network.yaml]
labels:
  - pairs: {app.kubernetes.io/part-of: hubex}
    includeTemplates: true
