# The hub's own part: routers, watches and administration. It runs on every cluster, with any RabbitMQ.
resources: [router.yaml, watch.yaml, administration.yaml, network.yaml]
configMapGenerator:
  - {name: watch-script, files: [watch_file.py]}
labels:
  - pairs: {app.kubernetes.io/part-of: hubex}
    includeTemplates: true
