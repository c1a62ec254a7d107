# It has no login: the network policies are its only protection. Where others share the namespace, use one with a login.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: elasticsearch
spec:
  replicas: 1 # Filebeat keeps what it does not take
  serviceName: elasticsearch
  selector:
    matchLabels: {app.kubernetes.io/name: elasticsearch}
  template:
    metadata:
      labels: {app.kubernetes.io/name: elasticsearch}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # the image's
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: elasticsearch
          image: docker.elastic.co/elasticsearch/elasticsearch:8.19.16
          env:
            - {name: discovery.type, value: single-node}
            - {name: xpack.security.enabled, value: "false"}
            # Memory maps would need a kernel setting of the machine (vm.max_map_count).
            - {name: node.store.allow_mmap, value: "false"}
          ports:
            - {name: http, containerPort: 9200}
          lifecycle:
            # Lifecycle and template before the first line: until this ends, the service leads nobody here.
            postStart:
              exec:
                command:
                  - sh
                  - -ec
                  - |
                    until curl -fso /dev/null 127.0.0.1:9200; do sleep 1; done
                    put() { curl -fsS -X PUT "127.0.0.1:9200/$1" -H 'Content-Type: application/json' -d "@/hubex/$2"; }
                    put _ilm/policy/hubex-logs lifecycle.json
                    put _index_template/hubex-logs index-template.json
                    # An index that waits for a replica is never deleted: docs/how-to/ship-logs.md.
                    put 'hubex-logs-*/_settings?allow_no_indices=true' replicas.json
          readinessProbe:
            httpGet: {path: "/_cluster/health?local=true", port: http}
          # What its makers' operator gives by default; half of it becomes heap.
          resources: {requests: {cpu: 250m, memory: 2Gi}, limits: {memory: 2Gi}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: elk, mountPath: /hubex}
            - {name: data, mountPath: /usr/share/elasticsearch/data}
      volumes:
        - {name: elk, configMap: {name: elk}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            # Some weeks of a nation's lines (docs/how-to/scale.md#sizes). lifecycle.json deletes after a year: give it what
            # that takes, or keep less.
            storage: 100Gi
---
apiVersion: v1
kind: Service
metadata:
  name: elasticsearch
spec:
  selector: {app.kubernetes.io/name: elasticsearch}
  ports:
    - {name: http, port: 9200, targetPort: http}
