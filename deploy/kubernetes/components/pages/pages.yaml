# `hubex ihm`. It faces the internet, so it shares no volume, and has no key of the administrator or of a router.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pages
spec:
  replicas: 1
  strategy: {type: Recreate} # its volume is on one machine at a time
  selector:
    matchLabels: &labels {app.kubernetes.io/name: pages}
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # the image's
        fsGroup: 10001 # may read the Secrets and write to the volume
        seccompProfile: {type: RuntimeDefault}
      # Without these, Kubernetes waits five minutes for a machine that has died.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 20}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 20}
      containers:
        - name: hubex
          image: hubex:6.0.0
          args: [ihm]
          env:
            # It reads the directory from the broker as the watch does: a router's key would read every message.
            - {name: HUBEX_BROKER__CERTIFICATE_FILE, value: /etc/hubex/tls/hubex-watch.pem}
            # There is no such file. The audit log lies in its folder.
            - {name: HUBEX_DIRECTORY__FILE, value: /var/lib/hubex/clients.toml}
            - {name: HUBEX_DIRECTORY__CLIENTS_CERTIFICATES, value: /run/secrets/test-clients}
            - {name: HUBEX_LOG__AUDIT_TARGET, value: /proc/1/fd/1}
            - {name: HUBEX_HTTP__HOST, value: router}
            - {name: HUBEX_WATCH__HOST, value: watch}
            - {name: HUBEX_IHM__HOST, value: 0.0.0.0}
            - {name: HUBEX_IHM__FILE, value: /var/lib/hubex/ihm.sqlite}
          ports:
            - {name: http, containerPort: 9449}
          readinessProbe:
            httpGet: {path: /, port: http}
            timeoutSeconds: 5 # a node with busy cores answers late
          # 85 MB with all model packs, before anybody uses it; 60 MB for `hubex ihm invite` beside it.
          resources: {requests: {cpu: 50m, memory: 256Mi}, limits: {memory: 384Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: data, mountPath: /var/lib/hubex}
            - {name: test-clients, mountPath: /run/secrets/test-clients, readOnly: true}
            - {name: login, mountPath: /run/secrets/login, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: pages}}
        # `<client>.pem` of each test client that guests may be.
        - {name: test-clients, secret: {secretName: test-clients, defaultMode: 0440, optional: true}}
        # The hub's secret at the identity provider (docs/login.md).
        - {name: login, secret: {secretName: hubex-login, defaultMode: 0440, optional: true}}
        - name: site
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: hubex}
              - secret:
                  name: hubex-watch
                  items: [{key: ca.crt, path: tls/ca.pem}, {key: tls-combined.pem, path: tls/hubex-watch.pem}]
              - secret:
                  name: hubex-passwords
                  items: [{key: monitor, path: monitor.password}, {key: watch-token, path: watch.token}]
---
# Invitations, history, acceptance runs, and who downloaded which key. A new pod waits until a dead machine has let go of
# it (docs/how-to/replace-a-node.md#on-kubernetes).
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: pages
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 5Gi}}
