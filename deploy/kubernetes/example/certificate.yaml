# For a platform with cert-manager: an example that makes the Secret `hubex-router`. Add it to `resources`, with one copy each for
# `hubex-admin` and `hubex-watch`. The copy for `broker` needs `usages: [server auth]` and `dnsNames: [broker, mq.example.org]`.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: hubex-router
spec:
  secretName: hubex-router
  commonName: hubex-router
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8}
  additionalOutputFormats: [{type: CombinedPEM}] # tls-combined.pem
  # Its authority must publish a revocation list, or the broker refuses its certificates.
  issuerRef: {kind: ClusterIssuer, name: hub-authority}
