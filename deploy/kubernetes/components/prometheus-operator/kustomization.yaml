# For a platform with the Prometheus operator, in the place of the component `monitoring`. `sh rules.sh URL` writes
# rules.yaml first.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [monitors.yaml, rules.yaml, network.yaml]
