# The Secrets of a pilot, from what `sh release/pki/pilot.sh pilot broker mq.example.org` makes in this folder. In
# production your PKI makes them, under the same names and keys.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
generatorOptions: {disableNameSuffixHash: true}
secretGenerator:
  - name: hubex-passwords
    files:
      - admin=admin.password
      - monitor=monitor.password
      - watch-token=watch.token
      - erlang-cookie=erlang.cookie
  - name: broker-cluster
    files: [cluster.pem]
  - name: hubex-router
    files: [ca.crt=tls/ca.pem, tls-combined.pem=tls/hubex-router.pem]
  - name: hubex-admin
    files: [ca.crt=tls/ca.pem, tls-combined.pem=tls/hubex-admin.pem]
  - name: hubex-watch
    files: [ca.crt=tls/ca.pem, tls-combined.pem=tls/hubex-watch.pem]
  - name: broker
    files: [ca.crt=tls/ca.pem, tls-combined.pem=tls/servers/broker.pem]
configMapGenerator:
  # The name follows from that of the authority; `openssl rehash` gives those of yours.
  - name: revocation-lists
    files: [tls/crl/ec36e1fc.r0]
