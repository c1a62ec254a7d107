# It bears the name `administration`, so that the same policies let it through and Prometheus finds it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: second-watch
spec:
  replicas: 1
  selector:
    matchLabels: &labels {app.kubernetes.io/name: administration, app.kubernetes.io/component: second-watch}
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # the image's
        fsGroup: 10001 # may read the Secrets
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # Not required: that would also keep administration-0 off the last machine that is left.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: administration}
      containers:
        - name: watch
          image: hubex
          args: [watch]
          env:
            - {name: HUBEX_WATCH__FILE, value: /var/lib/hubex/watch.sqlite}
            - {name: HUBEX_WATCH__HOST, value: 0.0.0.0}
          ports:
            - {name: watch, containerPort: 9439}
          livenessProbe:
            httpGet: {path: /livez, port: watch}
            timeoutSeconds: 5 # a node with busy cores answers late
            periodSeconds: 30 # no message waits for the watch
          resources:
            requests: {cpu: 10m, memory: 256Mi, ephemeral-storage: 10Gi} # a day's events are 6 GB at most (watch.file)
            limits: {memory: 512Mi} # as the first watch
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: cache, mountPath: /var/lib/hubex}
      volumes:
        # A new pod builds its file again from the broker's stream.
        - {name: cache, emptyDir: {}}
        # No secret of the administrator.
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
