# The Secrets of a pilot, from what `sh ../../../pki/pilot.sh made broker mq.example.org` makes in this folder. In
# production your PKI makes them, under the same names and keys.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
generatorOptions: {disableNameSuffixHash: true}
secretGenerator:
  - name: hubex-passwords
    files:
      - admin=made/admin.password
      - monitor=made/monitor.password
      - watch-token=made/watch.token
      - erlang-cookie=made/erlang.cookie
  - name: broker-cluster
    files: [made/cluster.pem]
  - name: hubex-router
    files: [ca.crt=made/tls/ca.pem, tls-combined.pem=made/tls/hubex-router.pem]
  - name: hubex-admin
    files: [ca.crt=made/tls/ca.pem, tls-combined.pem=made/tls/hubex-admin.pem]
  - name: hubex-watch
    files: [ca.crt=made/tls/ca.pem, tls-combined.pem=made/tls/hubex-watch.pem]
  - name: broker
    files: [ca.crt=made/tls/ca.pem, tls-combined.pem=made/tls/servers/broker.pem]
configMapGenerator:
  # The name follows from that of the authority; `openssl rehash` gives those of yours.
  - name: revocation-lists
    files: [made/tls/crl/ec36e1fc.r0]
