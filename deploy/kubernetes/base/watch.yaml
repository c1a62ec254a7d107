# `hubex watch`: one sends the notices, the other stands by (docs/delivery/watch.md#several-watches).
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: watch
spec:
  replicas: 2
  serviceName: watches
  # Neither waits for the other to start. An update goes one by one all the same, and waits until each has read the stream.
  podManagementPolicy: Parallel
  selector:
    matchLabels: &labels {app.kubernetes.io/name: watch}
  template:
    metadata:
      labels: *labels
      annotations: {kubectl.kubernetes.io/default-container: hubex}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # the image's
        fsGroup: 10001 # may read the Secrets and write to the volume
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Without these, a pod on a machine that has died counts as running for five minutes. It is replaced only when that
      # machine has let go of its volume (docs/how-to/replace-a-node.md#on-kubernetes).
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 20}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 20}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # a dead machine does not count, so the last one takes both
          labelSelector:
            matchLabels: *labels
            # Nor do the pods of 5.0.0's Deployment, which the upgrade will end.
            matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: Exists}]
      initContainers:
        # With an empty volume, it waits for the file of 5.0.0's Deployment as long as that runs.
        - name: await-file
          image: hubex:6.0.0
          command: [python3, -P, /run/script/watch_file.py, wait]
          env:
            - &file {name: HUBEX_WATCH__FILE, value: /var/lib/hubex/watch.sqlite}
          resources: {requests: {cpu: 10m, memory: 256Mi}, limits: {memory: 512Mi}}
          securityContext: &closed
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: script, mountPath: /run/script, readOnly: true}
            - &data {name: data, mountPath: /var/lib/hubex}
      containers:
        - name: hubex
          image: hubex:6.0.0
          args: [watch]
          env:
            - *file
            - {name: HUBEX_WATCH__HOST, value: 0.0.0.0}
          ports:
            - {name: http, containerPort: 9439}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5 # a node with busy cores answers late
            periodSeconds: 30 # no message waits for the watch
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5 # as above
          resources:
            requests: {cpu: 10m, memory: 256Mi} # 90 MB, or 150 MB in a flood
            limits: {memory: 512Mi}
          securityContext: *closed
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - *data
      volumes:
        - {name: script, configMap: {name: watch-script}}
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
  volumeClaimTemplates:
    # The traces and the counts: 14 GiB at most (watch.file), and their write-ahead log.
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: watch
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: watch}
---
# For `hubex trace`, the pages and the backup.
apiVersion: v1
kind: Service
metadata:
  name: watch
spec:
  sessionAffinity: ClientIP # each watch has its own numbers for the events: a reader that changes reads them all again
  selector: {app.kubernetes.io/name: watch}
  ports:
    - {name: http, port: 9439, targetPort: http}
---
# The address of each, for Prometheus and watch_file.py. Both must also see a watch that is not ready.
apiVersion: v1
kind: Service
metadata:
  name: watches
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: watch}
  ports:
    - {name: http, port: 9439, targetPort: http}
