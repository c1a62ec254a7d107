# It lets in by its own invitations: `hubex ihm invite`. No controller takes it until the site's overlay names one.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: test-interface
spec:
  ingressClassName: none-yet
  tls: [{hosts: [test.hub.example.org], secretName: pages}]
  rules:
    - host: test.hub.example.org
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: test-interface, port: {name: http}}}}
---
apiVersion: v1
kind: Service
metadata:
  name: test-interface
spec:
  selector: {app.kubernetes.io/name: pages}
  ports:
    - {name: http, port: 9449, targetPort: http}
