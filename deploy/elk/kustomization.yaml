# These files as a ConfigMap for deploy/kubernetes.
configMapGenerator:
  - name: elk
    files: [filebeat.yml, index-template.json, lifecycle.json, replicas.json, kibana/hubex.ndjson]
