# Where operators' commands run (deploy/commands.sh). It listens on no port. It claims no volume, because that would stay
# attached to a dead machine just when commands are needed: the directory is on the broker, the audit lines are in the log.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: administration
spec:
  replicas: 1
  strategy: {type: Recreate} # a command never runs in the release before
  selector:
    matchLabels: &labels {app.kubernetes.io/name: administration}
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
          # Vhosts, queues, users and rights: by the broker's directory, or else by the site's first one. Commands work
          # while this waits for the broker.
          command:
            - sh
            - -c
            - |
              trap exit TERM
              first=/etc/hubex/first-directory.toml
              apply() { HUBEX_OPERATOR=pod-start hubex topology apply --take; }
              # A container that restarts in its pod may find an edit that nobody has confirmed, such as a change of pack.
              until [ -e applied ] || apply || { [ ! -e clients.toml ] && cat $first >clients.toml && apply; }; do
                cmp -s $first clients.toml && rm clients.toml
                sleep 5
              done
              touch applied
              sleep infinity & wait
          workingDir: /var/lib/hubex
          env:
            - {name: HUBEX_CONFIG, value: /etc/hubex/hubex.toml}
            - {name: HUBEX_DIRECTORY__FILE, value: /var/lib/hubex/clients.toml}
            - {name: HUBEX_DIRECTORY__CLIENTS_CERTIFICATES, value: /run/secrets/test-clients}
            # The container's log, also for a command that `kubectl exec` starts.
            - {name: HUBEX_LOG__AUDIT_TARGET, value: /proc/1/fd/1}
            - {name: HUBEX_HTTP__HOST, value: router} # whom `hubex health` asks
            - {name: HUBEX_WATCH__HOST, value: watch} # and `hubex trace`
          readinessProbe:
            exec: {command: [test, -e, applied]}
            timeoutSeconds: 5 # a node with busy cores answers late
          # Each command needs 60 MB.
          resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 512Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: data, mountPath: /var/lib/hubex}
            - {name: test-clients, mountPath: /run/secrets/test-clients, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}}
        # `<client>.pem` of each test client that `hubex send` and `hubex recv` may be.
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
