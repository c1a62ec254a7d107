# Both in one pod, where Prometheus finds Alertmanager at 127.0.0.1, as on a plain machine. A changed configuration
# restarts them.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: monitoring
spec:
  replicas: 1 # the watchdog alert tells a service outside when it is away
  serviceName: monitoring
  selector:
    matchLabels: {app.kubernetes.io/name: monitoring}
  template:
    metadata:
      labels: {app.kubernetes.io/name: monitoring}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534 # the images' user nobody
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # The site's receivers and addresses go into the release's two configurations.
        - name: merge
          image: hubex:6.0.0
          command:
            - sh
            - -euc
            - for each in prometheus alertmanager; do python /merge/merge.py /$each/$each.yml /site/$each.yml /merged/$each.yml; done
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 64Mi}}
          securityContext: &closed
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: merge, mountPath: /merge}
            - {name: prometheus, mountPath: /prometheus}
            - {name: alertmanager, mountPath: /alertmanager}
            - {name: site, mountPath: /site, readOnly: true}
            - {name: merged, mountPath: /merged}
      containers:
        - name: prometheus
          image: prom/prometheus:v3.13.5
          args:
            - --config.file=/etc/prometheus/prometheus.yml
            - --storage.tsdb.path=/prometheus
            # A month, to compare with the same day of the week; or less, when the volume is full.
            - --storage.tsdb.retention.time=30d
            - --storage.tsdb.retention.size=16GB
          ports:
            - {name: prometheus, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /-/ready, port: prometheus}
          livenessProbe:
            httpGet: {path: /-/healthy, port: prometheus}
            failureThreshold: 6 # a minute: it reads its log of writes first
          # 50 MB without data. Queries over a month need the rest.
          resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 1Gi}}
          securityContext: *closed
          volumeMounts:
            - {name: merged, mountPath: /etc/prometheus/prometheus.yml, subPath: prometheus.yml}
            - {name: prometheus, mountPath: /etc/prometheus/recording.yml, subPath: recording.yml}
            - {name: alerts, mountPath: /etc/prometheus/alerts}
            - {name: data, mountPath: /prometheus, subPath: prometheus}
        - name: alertmanager
          image: prom/alertmanager:v0.34.2
          args:
            - --config.file=/etc/alertmanager/alertmanager.yml
            - --storage.path=/alertmanager
            - --cluster.listen-address= # it is alone
            - --web.listen-address=127.0.0.1:9093 # it has no login, and whoever reaches it can silence every page
          readinessProbe: &answers
            exec: {command: [amtool, --alertmanager.url=http://127.0.0.1:9093, cluster, show]}
            timeoutSeconds: 5
          livenessProbe: *answers
          resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 128Mi}} # 35 MB without alerts
          securityContext: *closed
          volumeMounts:
            - {name: merged, mountPath: /etc/alertmanager/alertmanager.yml, subPath: alertmanager.yml}
            - {name: data, mountPath: /alertmanager, subPath: alertmanager}
      volumes:
        - {name: merge, configMap: {name: monitoring-merge}}
        - {name: site, secret: {secretName: monitoring, defaultMode: 0440}}
        - {name: merged, emptyDir: {medium: Memory}} # it holds the pager's key
        - {name: prometheus, configMap: {name: prometheus}}
        - {name: alerts, configMap: {name: prometheus-alerts}}
        - {name: alertmanager, configMap: {name: alertmanager}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi # retention.size, and the log of writes
---
apiVersion: v1
kind: Service
metadata:
  name: monitoring
spec:
  selector: {app.kubernetes.io/name: monitoring}
  ports:
    - {name: prometheus, port: 9090, targetPort: prometheus}
