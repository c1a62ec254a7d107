# The backup's script as a ConfigMap for deploy/kubernetes.
configMapGenerator:
  - name: backup-script
    files: [backup.sh]
