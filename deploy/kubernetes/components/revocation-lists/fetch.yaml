# It changes the ConfigMap `revocation-lists`. The broker's pods see that a minute later, and need no restart.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: revocation-lists
spec:
  schedule: "17 * * * *" # a certificate that was revoked is refused within the hour
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0 # the next hour tries again
      activeDeadlineSeconds: 900
      template:
        metadata:
          labels: {app.kubernetes.io/name: revocation-lists}
        spec:
          restartPolicy: Never
          serviceAccountName: revocation-lists
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001 # the image's
            fsGroup: 10001 # may read the Secrets
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: fetch
              image: hubex:6.0.0
              # Behind a proxy, add --proxy=http://HOST:PORT, and its port to network.yaml.
              args: [pki, fetch, /run/sources, --ca=/run/trusted/ca.pem, --config-map=revocation-lists]
              env:
                - {name: HUBEX_CONFIG, value: /etc/hubex/hubex.toml}
              resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 256Mi}}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: sources, mountPath: /run/sources, readOnly: true}
                - {name: trusted, mountPath: /run/trusted, readOnly: true}
                - {name: site, mountPath: /etc/hubex, readOnly: true}
          volumes:
            # To ask the nodes which chains their links have believed.
            - name: site
              projected:
                defaultMode: 0440
                sources:
                  - configMap: {name: hubex}
                  - secret: {name: hubex-watch, items: [{key: ca.crt, path: tls/ca.pem}]}
                  - secret: {name: hubex-passwords, items: [{key: monitor, path: monitor.password}]}
            # A certificate of each authority's clients with its intermediate authorities, without a key; or URLs. A pilot has none.
            - {name: sources, configMap: {name: revocation-sources, optional: true}}
            # The authorities that the broker trusts, and not its key.
            - {name: trusted, secret: {secretName: broker, items: [{key: ca.crt, path: ca.pem}]}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: revocation-lists
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: revocation-lists
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [revocation-lists], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: revocation-lists
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: revocation-lists}
subjects: [{kind: ServiceAccount, name: revocation-lists}]
