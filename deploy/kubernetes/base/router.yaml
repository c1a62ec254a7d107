# `hubex run`. Replicas are there for failures: one carries more than a hundred times a nation's peak.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: router
spec:
  # No `replicas`: the autoscaler below says how many.
  selector:
    matchLabels: {app.kubernetes.io/name: router}
  strategy:
    # A new one takes its share of the queues before an old one leaves.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: router}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # the image's
        fsGroup: 10001 # may read the Secrets
        seccompProfile: {type: RuntimeDefault}
      # workers.drain_seconds (20), and time to close: as TimeoutStopSec in deploy/systemd/hubex.service.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        # A site with one zone, or one machine, runs it too.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: &router
            matchLabels: {app.kubernetes.io/name: router}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: *router
      containers:
        - name: hubex
          image: hubex:6.0.0
          env:
            # One a replica: by itself the hub would start one for each core of the machine.
            - {name: HUBEX_WORKERS__COUNT, value: "1"}
          ports:
            - {name: http, containerPort: 9419}
          # Whether the process works. Never /health, nor /readyz: a broker that is away is no reason for a restart.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5 # a node with busy cores answers late
          # Whether messages pass: a rolling update waits for it, some 6 s after a start.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5 # as above
            periodSeconds: 5 # half the usual: a rolling update waits no longer than it must
          resources:
            # Enough for the traffic of docs/how-to/scale.md#sizes. No limit, because a quota would stop
            # the process in the middle of a burst.
            requests: {cpu: 250m, memory: 768Mi}
            # 180 MiB, and 128 MiB of messages in hand for each vhost: four of them. With more, `hubex health` says what
            # it needs.
            limits: {memory: 768Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
      volumes:
        # As /etc/hubex on a plain machine. What is renewed in a Secret is here a minute later, and used without a
        # restart.
        - name: site
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: hubex}
              - configMap: {name: last-backup, optional: true} # of the component `backup`
              - secret:
                  name: hubex-router
                  items: [{key: ca.crt, path: tls/ca.pem}, {key: tls-combined.pem, path: tls/hubex-router.pem}]
              # No secret of the administrator: a router only reads the broker's state.
              - secret:
                  name: hubex-passwords
                  items: [{key: monitor, path: monitor.password}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: router
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: router}
  minReplicas: 2
  maxReplicas: 8
  metrics:
    # A worker uses one core at most.
    - type: Resource
      resource: {name: cpu, target: {type: AverageValue, averageValue: 700m}}
  # Health cannot tell a router that was removed from one that died, and would page. Scale down by hand
  # (docs/how-to/scale.md#routers).
  behavior: {scaleDown: {selectPolicy: Disabled}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: router
spec:
  maxUnavailable: 1
  # While the broker is away no router is ready, and machines must still be drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: router}
---
# The addresses of all replicas, for Prometheus and the overview: also of those that are not ready, since the
# pages say why.
apiVersion: v1
kind: Service
metadata:
  name: router
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: router}
  ports:
    - {name: http, port: 9419, targetPort: http}
