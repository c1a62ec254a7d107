# A site: copy this folder to a place outside the checkout, and change what is in it. Names, sizes, addresses and keys are nowhere
# else. `release` is a link to the folder deploy/ of a checkout. That one link chooses the image's tag, the broker's modules and the
# alert rules (docs/how-to/install-on-kubernetes.md).
namespace: hubex
resources: [release/kubernetes/base, namespace.yaml]
components:
  - release/kubernetes/components/broker
  - release/kubernetes/components/revocation-lists
  - release/kubernetes/components/monitoring
  - release/kubernetes/components/pages
  - release/kubernetes/components/backup
images:
  - {name: hubex, newName: registry.example.org/hubex}
configMapGenerator:
  - name: hubex
    files: [hubex.toml]
  - name: first-directory
    files: [clients.toml]
secretGenerator:
  - name: monitoring
    files: [alertmanager.yml, prometheus.yml]
patches:
  - path: sizes.yaml
  - path: watch-volume.yaml
    target: {kind: StatefulSet, name: watch}
  - path: addresses.yaml
  - path: test-interface.yaml
    target: {kind: Ingress, name: test-interface}
