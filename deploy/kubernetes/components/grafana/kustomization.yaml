# The dashboards, for a platform's Grafana whose sidecar looks into this namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [../../../grafana]
