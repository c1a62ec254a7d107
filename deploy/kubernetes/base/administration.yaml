# Where operators work: `kubectl exec -it administration-0 -- hubex clients list`. Its volume has clients.toml, the
# audit log beside it, and a day's events. A StatefulSet, because two writers must never share them.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: administration
spec:
  replicas: 1
  serviceName: administration
  selector:
    matchLabels: {app.kubernetes.io/name: administration}
  template:
    metadata:
      labels: {app.kubernetes.io/name: administration}
      annotations: {kubectl.kubernetes.io/default-container: watch}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # the image's
        fsGroup: 10001 # may read the Secrets and write to the volume
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Vhosts, queues, users and rights. It waits for the broker, and says so. `--take`: after the loss of the
        # volume, the directory on the broker is newer than the first one; where the two differ, the first one goes.
        - name: topology
          image: hubex
          command:
            - sh
            - -ec
            - |
              first=/etc/hubex/first-directory.toml
              until
                [ -s clients.toml ] || cat $first >clients.toml
                HUBEX_OPERATOR=pod-start hubex topology apply --take || {
                  cmp -s $first clients.toml && rm clients.toml && HUBEX_OPERATOR=pod-start hubex topology apply --take
                }
              do sleep 5; done
          workingDir: &data /var/lib/hubex
          env: &environment
            - {name: HUBEX_CONFIG, value: /etc/hubex/hubex.toml}
            - {name: HUBEX_DIRECTORY__FILE, value: /var/lib/hubex/clients.toml}
            - {name: HUBEX_WATCH__FILE, value: /var/lib/hubex/watch.sqlite}
            # The container's log, also for a command that `kubectl exec` starts.
            - {name: HUBEX_LOG__AUDIT_TARGET, value: /proc/1/fd/1}
            - {name: HUBEX_WATCH__HOST, value: 0.0.0.0}
            - {name: HUBEX_HTTP__HOST, value: router} # whom `hubex health` asks
            - {name: HUBEX_DIRECTORY__CLIENTS_CERTIFICATES, value: /run/secrets/test-clients}
            - {name: HUBEX_IHM__FILE, value: /var/lib/hubex/ihm.sqlite}
          # The watch needs 90 MB, or 150 MB in a flood. Each command that somebody starts beside it needs 60 MB.
          resources: &commands
            requests: {cpu: 10m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext: &closed
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &mounts
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: data, mountPath: /var/lib/hubex}
            - {name: test-clients, mountPath: /run/secrets/test-clients, readOnly: true}
      containers:
        - name: watch
          image: hubex
          args: [watch]
          workingDir: *data
          env: *environment
          ports:
            - {name: watch, containerPort: 9439}
          livenessProbe:
            httpGet: {path: /metrics, port: watch}
            timeoutSeconds: 5 # a node with busy cores answers late
            periodSeconds: 30 # no message waits for the watch
          resources: *commands
          securityContext: *closed
          volumeMounts: *mounts
      volumes:
        # `<client>.pem` of each test client that `hubex send`, `hubex recv` and the test interface may be.
        - {name: test-clients, secret: {secretName: test-clients, defaultMode: 0440, optional: true}}
        - name: site
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: hubex}
              - configMap:
                  name: first-directory
                  items: [{key: clients.toml, path: first-directory.toml}]
              - secret:
                  name: hubex-router
                  items: [{key: ca.crt, path: tls/ca.pem}, {key: tls-combined.pem, path: tls/hubex-router.pem}]
              - secret:
                  name: hubex-admin
                  items: [{key: tls-combined.pem, path: tls/hubex-admin.pem}]
              - secret:
                  name: hubex-watch
                  items: [{key: tls-combined.pem, path: tls/hubex-watch.pem}]
              - secret:
                  name: hubex-passwords
                  items:
                    - {key: admin, path: admin.password}
                    - {key: monitor, path: monitor.password}
                    - {key: watch-token, path: watch.token}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi # a day's events are 6 GB at most (watch.file)
---
apiVersion: v1
kind: Service
metadata:
  name: administration
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: administration}
  ports:
    - {name: watch, port: 9439, targetPort: watch}
