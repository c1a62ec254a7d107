# Renews the broker's revocation lists from their distribution points: docs/how-to/fetch-revocation-lists.md. With your own
# PKI it needs the ConfigMap `revocation-sources`. On a pilot it fetches only the lists of links' partners.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [fetch.yaml, network.yaml]
