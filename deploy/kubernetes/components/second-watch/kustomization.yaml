# A second `hubex watch`: notices and pages go on while the machine of administration-0 is lost.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [watch.yaml]
