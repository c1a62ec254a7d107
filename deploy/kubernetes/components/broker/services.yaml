# The nodes for each other, which must find each other before they are ready, for the balancer and for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: broker-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: broker}
  ports:
    - {name: metrics, port: 15692, targetPort: metrics}
---
# For the hub.
apiVersion: v1
kind: Service
metadata:
  name: broker
spec:
  selector: {app.kubernetes.io/name: balancer}
  ports:
    - {name: amqps, port: 5671, targetPort: amqps}
    - {name: management, port: 15671, targetPort: management}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: broker-clients
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # keeps the clients' addresses, for the balancer's log
  selector: {app.kubernetes.io/name: balancer}
  ports:
    - {name: amqps, port: 5671, targetPort: amqps}
---
# For administrators. Nobody, until the site names its networks.
apiVersion: v1
kind: Service
metadata:
  name: broker-administration
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # so that the network policy sees who it is
  loadBalancerSourceRanges: [127.0.0.1/32]
  selector: {app.kubernetes.io/name: balancer}
  ports:
    - {name: management, port: 15671, targetPort: management}
