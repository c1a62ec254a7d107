# An hourly backup of the directory, the passwords and the keys: docs/how-to/back-up.md#on-kubernetes. It needs the Secret `backup`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [../../../ansible/hubex/files, backup.yaml]
configMapGenerator:
  - {name: backup-stamp, files: [stamp.py]}
