# The hub's files are mounted as they are, so `spec.rabbitmq` and `spec.tls` must not give the same settings again.
apiVersion: rabbitmq.com/v1beta1
kind: RabbitmqCluster
metadata:
  name: broker
spec:
  replicas: 3
  image: rabbitmq:4.3.6-management
  persistence: {storage: 50Gi}
  resources: {requests: {cpu: "1", memory: 4Gi}, limits: {memory: 4Gi}}
  rabbitmq:
    additionalPlugins: [rabbitmq_auth_mechanism_ssl, rabbitmq_shovel, rabbitmq_shovel_management]
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {app.kubernetes.io/name: broker}}
  override:
    # The hub reaches the nodes through the balancer, which knows which of them can serve.
    service:
      spec:
        selector: {app.kubernetes.io/name: balancer}
        ports:
          - {name: amqps, port: 5671, protocol: TCP, targetPort: amqps}
          - {name: management-tls, port: 15671, protocol: TCP, targetPort: management}
    statefulSet:
      spec:
        template:
          spec:
            containers:
              - name: rabbitmq
                env:
                  - {name: MEMORY_LIMIT_BYTES, valueFrom: {resourceFieldRef: {resource: limits.memory}}} # containers.conf
                readinessProbe: {tcpSocket: {port: 5671}} # nothing listens without TLS
                volumeMounts:
                  # These come after the operator's files in conf.d, and so win.
                  - {name: hubex, mountPath: /etc/rabbitmq/conf.d/95-hubex.conf, subPath: rabbitmq.conf}
                  - {name: hubex, mountPath: /etc/rabbitmq/conf.d/96-containers.conf, subPath: containers.conf}
                  - {name: hubex, mountPath: /etc/rabbitmq/rabbitmq-env.conf, subPath: rabbitmq-env.conf}
                  - {name: hubex, mountPath: /etc/rabbitmq/advanced.config, subPath: advanced.config}
                  - {name: hubex-modules, mountPath: /etc/rabbitmq/hubex}
                  - {name: hubex-tls, mountPath: /etc/rabbitmq/tls, readOnly: true}
                  - {name: hubex-lists, mountPath: /etc/rabbitmq/tls/crl, readOnly: true}
                  - {name: hubex-links, mountPath: /etc/rabbitmq/links, readOnly: true}
            volumes:
              - {name: hubex, configMap: {name: rabbitmq}}
              - {name: hubex-modules, configMap: {name: rabbitmq-hubex}}
              - {name: hubex-lists, configMap: {name: revocation-lists}}
              - {name: hubex-links, secret: {secretName: links, optional: true}}
              - name: hubex-tls
                projected:
                  sources:
                    - secret:
                        name: broker
                        items: [{key: ca.crt, path: ca.pem}, {key: tls-combined.pem, path: server.pem}]
                    - secret: {name: broker-cluster, items: [{key: cluster.pem, path: cluster.pem}]}
                    - secret: {name: hubex-passwords, items: [{key: admin, path: admin.password}]}
