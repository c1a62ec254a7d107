# hubex's log to Elasticsearch, by Filebeat 8: instead of rsyslog.conf, never beside it.
filebeat.inputs:
  - type: filestream
    id: hubex
    paths: ["/var/log/hubex/hub.log", "/var/log/hubex-audit.log"]
    parsers:
      - ndjson:
          target: ""
          overwrite_keys: true
          # The lines' keys are flat ("event.action"); Filebeat's own are nested.
          expand_keys: true

  # The same lines from a container's standard output, where Kubernetes keeps them.
  - type: filestream
    id: hubex-containers
    # POD_NAMESPACE_CONTAINER-ID.log: each of the hub's containers is named hubex.
    paths: ["/var/log/containers/*_hubex-*.log"]
    prospector.scanner.symlinks: true
    parsers:
      - container: {stream: stdout}
      - ndjson:
          target: ""
          overwrite_keys: true
          expand_keys: true

# Another program's line in the file is no document.
processors:
  - drop_event.when.not.has_fields: ["event.dataset"]

# What the store does not take waits here; beyond it, Filebeat stops reading, and the log file waits.
queue:
  disk:
    max_size: 2GB

output.elasticsearch:
  hosts: ["${ELASTICSEARCH_URL:http://127.0.0.1:9200}"]
  index: "hubex-logs-%{+yyyy.MM.dd}"

# The template and the lifecycle are those of this folder (docs/how-to/ship-logs.md).
setup.template.enabled: false
setup.ilm.enabled: false
