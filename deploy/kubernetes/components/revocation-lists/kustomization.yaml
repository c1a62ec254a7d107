# Renews the broker's revocation lists from their distribution points: docs/how-to/fetch-revocation-lists.md. It needs the
# ConfigMap `revocation-sources`. Leave it out for a pilot, whose lists last as long as its authority.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [fetch.yaml, network.yaml]
