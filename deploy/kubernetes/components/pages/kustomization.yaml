# The operators' pages, the test interface and the specifications, for browsers outside the cluster.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [pages.yaml, ingress.yaml, network.yaml]
