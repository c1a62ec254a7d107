# The job lays the Secrets out as /etc/hubex of a machine, and runs the script that machines run.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: backup
spec:
  schedule: "41 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0 # the next hour tries again
      activeDeadlineSeconds: 900
      template:
        metadata:
          labels: {app.kubernetes.io/name: backup}
        spec:
          restartPolicy: Never
          serviceAccountName: backup
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001 # the image's
            fsGroup: 10001 # may read the Secrets
            seccompProfile: {type: RuntimeDefault}
          initContainers:
            # The hub's image has no restic, which is one static program.
            - name: restic
              image: restic/restic:0.18.0
              command: [cp, /usr/bin/restic, /tmp/restic]
              resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 128Mi}}
              securityContext: &closed
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - &scratch {name: scratch, mountPath: /tmp}
          containers:
            - name: hubex
              image: hubex:6.0.0
              command:
                - sh
                - -euc
                - |
                  cp -RL /run/site/* /etc/hubex
                  [ ! -e authority.tar.gz ] || { tar -xzf authority.tar.gz -C tls && rm authority.tar.gz; }
                  PATH=$PATH:/tmp exec python3 /run/script/stamp.py sh /run/script/backup.sh --scheduled
              workingDir: /etc/hubex
              envFrom: [{secretRef: {name: backup}}]
              env:
                - {name: HUBEX_CONFIG, value: /etc/hubex/hubex.toml}
                - {name: HUBEX_WATCH__HOST, value: watch} # it has today's counts
                - {name: HUBEX_BACKUP_PRUNES, value: "yes"}
                - {name: RESTIC_HOST, value: kubernetes} # each pod has another name
                - {name: RESTIC_CACHE_DIR, value: /tmp/cache}
              resources: {requests: {cpu: 10m, memory: 256Mi}, limits: {memory: 512Mi}}
              securityContext: *closed
              volumeMounts:
                - *scratch
                - {name: saved, mountPath: /etc/hubex}
                - {name: site, mountPath: /run/site, readOnly: true}
                - {name: script, mountPath: /run/script, readOnly: true}
          volumes:
            - {name: scratch, emptyDir: {}}
            - {name: saved, emptyDir: {medium: Memory}} # it holds keys
            - {name: script, projected: {sources: [configMap: {name: backup-script}, configMap: {name: backup-stamp}]}}
            - name: site
              projected:
                defaultMode: 0440
                sources:
                  - configMap: {name: hubex}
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
                  # A site with a broker of its own lacks these three, and only a pilot has the last.
                  - secret: {name: hubex-passwords, optional: true, items: [{key: erlang-cookie, path: erlang.cookie}]}
                  - secret: {name: broker, optional: true, items: [{key: tls-combined.pem, path: tls/servers/broker.pem}]}
                  - secret: {name: broker-cluster, optional: true}
                  - secret: {name: pilot-authority, optional: true}
---
# stamp.py fills it, and the routers read it. It has no data here, which `kubectl apply` would put back.
apiVersion: v1
kind: ConfigMap
metadata:
  name: last-backup
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: backup
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: backup
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [last-backup], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: backup
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: backup}
subjects: [{kind: ServiceAccount, name: backup}]
---
# The broker, a watch, the API server of Kubernetes, and the repository wherever that is.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: backup}
  policyTypes: [Egress]
  egress: [{}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: watch-from-backup
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: watch}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: backup}
      ports: [{port: 9439}]
