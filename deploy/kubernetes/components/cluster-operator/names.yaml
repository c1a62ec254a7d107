# A ConfigMap's name ends with a hash of its content. So a release with other modules restarts the nodes, one by one.
nameReference:
  - kind: ConfigMap
    fieldSpecs:
      - {kind: RabbitmqCluster, path: spec/override/statefulSet/spec/template/spec/volumes/configMap/name}
