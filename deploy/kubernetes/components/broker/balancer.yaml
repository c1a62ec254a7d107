# HAProxy before the nodes, as on plain machines (deploy/haproxy). A Service alone would leave clients on a node that is
# frozen or cut off: a readiness probe cuts no open connection.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: balancer
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: balancer}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: balancer}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 99 # the image's user haproxy
        runAsGroup: 99
        seccompProfile: {type: RuntimeDefault}
      # HAProxy would wait for connections that last for weeks. Their clients come back by the other replica.
      terminationGracePeriodSeconds: 5
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: &balancer
            matchLabels: {app.kubernetes.io/name: balancer}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: *balancer
      containers:
        - name: haproxy
          image: haproxy:3.2.26
          env:
            # HAProxy asks for whole names: it uses no search list.
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: NODES, value: broker-nodes.$(NAMESPACE).svc.cluster.local}
            - {name: HUBEX_NODE_1, value: broker-0.$(NODES)}
            - {name: HUBEX_NODE_2, value: broker-1.$(NODES)}
            - {name: HUBEX_NODE_3, value: broker-2.$(NODES)}
            - {name: HUBEX_LB_RESOLVE, value: "yes"}
            - {name: HUBEX_LB_UNPRIVILEGED, value: "yes"}
            - {name: HUBEX_LB, value: 0.0.0.0}
            - {name: HUBEX_LB_ADMIN, value: 0.0.0.0}
            - {name: HUBEX_AMQP_PORT, value: "5671"}
            - {name: HUBEX_ADMIN_PORT, value: "15671"}
            - {name: HUBEX_CHECK_PORT, value: "15690"}
            - {name: HUBEX_LB_ADMIN_ALLOW, value: /usr/local/etc/haproxy/admin-networks}
            - {name: HUBEX_LB_SOCKET, value: /run/haproxy/socket}
          ports:
            - {name: amqps, containerPort: 5671}
            - {name: management, containerPort: 15671}
          # Whether it listens, whatever the nodes do: operators must reach a cluster without a majority.
          readinessProbe:
            tcpSocket: {port: management}
          resources:
            # Two buffers of 16 KiB for each of 8 200 connections, twice.
            requests: {cpu: 50m, memory: 512Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /usr/local/etc/haproxy, readOnly: true}
            - {name: socket, mountPath: /run/haproxy}
      volumes:
        - {name: configuration, configMap: {name: haproxy}}
        - {name: socket, emptyDir: {}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: balancer
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: balancer}
