apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
spec:
  replicas: 3 # so that a majority is left when one is away
  serviceName: broker-nodes
  # Empty pods must see each other before they form a cluster (join.escript). Updates go one by one all the same.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: broker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: broker}
      annotations: {kubectl.kubernetes.io/default-container: rabbitmq}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999 # the image's user rabbitmq
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # For `preStop` below: a node that has just returned catches up first. Stopped without it, a queue may lose its
      # majority for as long as that takes.
      terminationGracePeriodSeconds: 900
      affinity:
        podAntiAffinity:
          # Two nodes on one machine would die together.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app.kubernetes.io/name: broker}}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: broker}}
      initContainers:
        # Erlang wants its cookie for its owner alone, which a Secret's volume cannot give. The links lead to Secrets,
        # so that renewed certificates and lists are seen. With an empty volume, join.escript makes way for the node.
        - name: prepare
          # Dependabot cannot change an image that has a YAML anchor.
          image: rabbitmq:4.3.8-management
          command:
            - sh
            - -euc
            - |
              install -m 0400 /run/secrets/cluster/erlang-cookie /var/lib/rabbitmq/.erlang.cookie
              ln -sf /run/secrets/cluster/cluster.pem /run/secrets/cluster/admin.password /etc/rabbitmq/tls
              ln -sfn /run/secrets/tls/tls-combined.pem /etc/rabbitmq/tls/server.pem
              ln -sfn /run/secrets/tls/ca.crt /etc/rabbitmq/tls/ca.pem
              ln -sfn /run/revocation-lists /etc/rabbitmq/tls/crl
              exec escript /nodes/join.escript /nodes/nodes.conf /var/lib/rabbitmq/mnesia
          env:
            - &pod {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - &node {name: RABBITMQ_NODENAME, value: rabbit@$(POD).broker-nodes}
            - &long {name: RABBITMQ_USE_LONGNAME, value: "true"}
          # Two Erlang machines: the script, and a tool of RabbitMQ.
          resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 512Mi}}
          securityContext: &closed
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: nodes, mountPath: /nodes}
            # With these three, RabbitMQ's tools speak TLS to the nodes.
            - &environment {name: configuration, mountPath: /etc/rabbitmq/rabbitmq-env.conf, subPath: rabbitmq-env.conf}
            - &modules {name: modules, mountPath: /etc/rabbitmq/hubex}
            - &cluster {name: cluster, mountPath: /run/secrets/cluster, readOnly: true}
            - {name: tls, mountPath: /etc/rabbitmq/tls}
            - {name: data, mountPath: /var/lib/rabbitmq}
      containers:
        - name: rabbitmq
          image: rabbitmq:4.3.8-management
          env:
            - *pod
            - *node
            - *long
            - {name: MEMORY_LIMIT_BYTES, valueFrom: {resourceFieldRef: {resource: limits.memory}}} # containers.conf
            # Before it exits, Erlang flushes its sockets. A socket to a pod whose machine has died would hold the stopped
            # node until TCP gives up, after 15 minutes. This flag limits the flush, in milliseconds.
            - {name: ERL_FLAGS, value: +zhft 10000}
          ports:
            - {name: amqps, containerPort: 5671}
            - {name: management, containerPort: 15671}
            - {name: metrics, containerPort: 15692}
          lifecycle:
            # A node that comes back leads no queue. It must not fail: the container would be killed.
            postStart:
              exec:
                command: [sh, -c, "rabbitmqctl await_startup && rabbitmq-queues rebalance quorum; true"]
            # Not before the others have a majority of each queue without this node; then its clients and leaders leave.
            # A drain that fails because a connection ended meanwhile does the rest the second time.
            preStop:
              exec:
                command:
                  - sh
                  - -ec
                  - |
                    rabbitmq-upgrade await_online_quorum_plus_one -t 840
                    rabbitmq-upgrade drain || rabbitmq-upgrade drain
          # For updates and evictions, which wait until a node listens again. The balancer has checks of its own.
          # No liveness probe: a restart mends nothing that a probe could see, and three at once would stop the hub.
          readinessProbe:
            tcpSocket: {port: amqps}
            periodSeconds: 5
            failureThreshold: 2
          resources:
            # A nation's 300 clients take 0.4 cores at their peak (docs/how-to/scale.md#sizes).
            requests: {cpu: "1", memory: 4Gi}
            # Four times its write-ahead log of 512 MB, which is in memory too, is below the 60 % at which publishers
            # are stopped. The queues' messages are on disk.
            limits: {memory: 4Gi}
          securityContext: *closed
          volumeMounts:
            - {name: configuration, mountPath: /etc/rabbitmq/rabbitmq.conf, subPath: rabbitmq.conf}
            - *environment
            - *modules
            - *cluster
            - {name: configuration, mountPath: /etc/rabbitmq/advanced.config, subPath: advanced.config}
            - {name: configuration, mountPath: /etc/rabbitmq/enabled_plugins, subPath: enabled_plugins}
            - {name: configuration, mountPath: /etc/rabbitmq/conf.d/20-containers.conf, subPath: containers.conf}
            - {name: nodes, mountPath: /etc/rabbitmq/conf.d/30-nodes.conf, subPath: nodes.conf}
            - {name: tls, mountPath: /etc/rabbitmq/tls}
            - {name: links, mountPath: /etc/rabbitmq/links, readOnly: true}
            - {name: certificates, mountPath: /run/secrets/tls, readOnly: true}
            - {name: revocation-lists, mountPath: /run/revocation-lists, readOnly: true}
            - {name: data, mountPath: /var/lib/rabbitmq}
      volumes:
        - {name: configuration, configMap: {name: rabbitmq}}
        - {name: modules, configMap: {name: rabbitmq-hubex}}
        - {name: nodes, configMap: {name: rabbitmq-nodes}}
        - {name: tls, emptyDir: {}}
        - {name: certificates, secret: {secretName: broker, defaultMode: 0440}}
        # For links to other hubs (docs/how-to/link-hubs.md): their authorities, and this hub's certificates there.
        - {name: links, secret: {secretName: links, defaultMode: 0440, optional: true}}
        # Files as `openssl rehash` names them. A client whose authority has none is refused.
        - {name: revocation-lists, configMap: {name: revocation-lists}}
        # Not optional: without cluster.pem the nodes would speak in clear.
        - name: cluster
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: broker-cluster
                  items: [{key: cluster.pem, path: cluster.pem}]
              - secret:
                  name: hubex-passwords
                  items: [{key: erlang-cookie, path: erlang-cookie}, {key: admin, path: admin.password}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            # The hub's own queues may hold 3 GB for each vhost, and `topology apply` wants twice that free. The rest is
            # for inboxes whose clients are away.
            storage: 50Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: broker}
