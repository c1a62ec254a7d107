# Who reaches the broker's administration: the same networks for the balancer and for the cluster's own filter. And the
# namespace of the Ingress controller, which alone reaches the pages.
apiVersion: v1
kind: Service
metadata:
  name: broker-administration
spec:
  loadBalancerSourceRanges: [10.20.0.0/16]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: broker-administration
spec:
  ingress:
    - from: [{ipBlock: {cidr: 10.20.0.0/16}}]
      ports: [{port: 15671}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pages
spec:
  ingress:
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]
      ports: [{port: 9449}]
