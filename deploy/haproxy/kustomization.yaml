# This file as a ConfigMap for deploy/kubernetes. There a network policy says who reaches the administration.
configMapGenerator:
  - name: haproxy
    files: [haproxy.cfg]
    literals: ["admin-networks=0.0.0.0/0"]
