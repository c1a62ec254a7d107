# `hubex watch`: one sends the notices, the other stands by (docs/delivery/watch.md#several-watches).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: watch
spec:
  replicas: 2
  strategy:
    # A new one has read the stream before an old one leaves.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: &labels {app.kubernetes.io/name: watch}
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
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # a dead machine does not count, so the last one takes both
          labelSelector: {matchLabels: *labels}
          matchLabelKeys: [pod-template-hash] # nor do the pods that an update will end
      containers:
        - name: hubex
          image: hubex:5.0.0
          args: [watch]
          env:
            - {name: HUBEX_WATCH__FILE, value: /var/lib/hubex/watch.sqlite}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: data, mountPath: /var/lib/hubex}
      volumes:
        # The traces, 6 GB at most (watch.file). A new pod has only the last day, from the broker's stream.
        - {name: data, emptyDir: {sizeLimit: 10Gi}}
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
# For `hubex trace` and the pages.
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
# The address of each, for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: watches
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: watch}
  ports:
    - {name: http, port: 9439, targetPort: http}
