# For a platform with the Prometheus operator, in the place of the component `monitoring`. The site lists what rules.sh prints
# among its own resources.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [monitors.yaml, network.yaml]
