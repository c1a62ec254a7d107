# A site: copy this folder, and change what is in it. Names, sizes and addresses are nowhere else.
#   kubectl apply -k .
namespace: hubex
resources: [../base, namespace.yaml]
components: [../components/broker, ../components/monitoring, ../components/logs, ../components/pages]
images:
  - {name: hubex, newName: registry.example.org/hubex, newTag: 3.0.0}
configMapGenerator:
  - name: hubex
    files: [hubex.toml]
  - name: first-directory
    files: [clients.toml]
patches:
  - path: sizes.yaml
  - path: addresses.yaml
  - path: test-interface.yaml
    target: {kind: Ingress, name: test-interface}
