# `hubex ihm`, beside the watch that it asks, on the volume where `hubex ihm invite` writes.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: administration
spec:
  template:
    spec:
      containers:
        - name: test-interface
          image: hubex
          args: [ihm]
          workingDir: /var/lib/hubex
          env:
            - {name: HUBEX_CONFIG, value: /etc/hubex/hubex.toml}
            - {name: HUBEX_DIRECTORY__FILE, value: /var/lib/hubex/clients.toml}
            - {name: HUBEX_DIRECTORY__CLIENTS_CERTIFICATES, value: /run/secrets/test-clients}
            - {name: HUBEX_LOG__AUDIT_TARGET, value: /proc/1/fd/1}
            - {name: HUBEX_HTTP__HOST, value: router}
            - {name: HUBEX_IHM__HOST, value: 0.0.0.0}
            - {name: HUBEX_IHM__FILE, value: /var/lib/hubex/ihm.sqlite}
          ports:
            - {name: test-interface, containerPort: 9449}
          readinessProbe:
            httpGet: {path: /, port: test-interface}
          # 85 MB with all model packs, before anybody uses it.
          resources: {requests: {cpu: 50m, memory: 256Mi}, limits: {memory: 256Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: site, mountPath: /etc/hubex, readOnly: true}
            - {name: data, mountPath: /var/lib/hubex}
            - {name: test-clients, mountPath: /run/secrets/test-clients, readOnly: true}
            - {name: login, mountPath: /run/secrets/login, readOnly: true}
      volumes:
        # The hub's secret at the identity provider (docs/login.md).
        - {name: login, secret: {secretName: hubex-login, defaultMode: 0440, optional: true}}
