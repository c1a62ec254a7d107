# On each machine, since it reads what containers write there. The namespace must allow volumes of the machine
# (hostPath).
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: filebeat
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: filebeat}
  template:
    metadata:
      labels: {app.kubernetes.io/name: filebeat}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # the image's
        supplementalGroups: [0] # containerd lets this group read the containers' logs
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: filebeat
          image: docker.elastic.co/beats/filebeat:8.19.16
          args: [-e]
          env:
            - {name: ELASTICSEARCH_URL, value: "http://elasticsearch:9200"}
          # What its makers' operator gives by default.
          resources: {requests: {cpu: 50m, memory: 300Mi}, limits: {memory: 300Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: elk, mountPath: /usr/share/filebeat/filebeat.yml, subPath: filebeat.yml}
            - {name: data, mountPath: /usr/share/filebeat/data}
            - {name: logs, mountPath: /var/log, readOnly: true}
      volumes:
        - {name: elk, configMap: {name: elk}}
        # Where it was, and what the store did not take yet (2 GB at most). Only root could write a folder of the machine,
        # so a new pod ships the lines that the machine still has a second time.
        - {name: data, emptyDir: {}}
        - {name: logs, hostPath: {path: /var/log}}
