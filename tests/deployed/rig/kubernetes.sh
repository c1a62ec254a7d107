#!/bin/bash
# kubernetes.sh ARCHIVE…: start a cluster in the box. It has three nodes with these images, and the class `fast`.
. "$(dirname "$0")/env.sh"
set -e
cd "$STATE"

openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=api -days 2 \
    -addext subjectAltName=IP:10.244.0.1,IP:10.96.0.1 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens.csv
cat >kubeconfig <<.
apiVersion: v1
kind: Config
current-context: box
contexts: [{name: box, context: {cluster: box, user: admin}}]
clusters: [{name: box, cluster: {server: "https://10.244.0.1:6443", certificate-authority: $STATE/api.crt}}]
users: [{name: admin, user: {token: "$token"}}]
.
daemon etcd etcd --data-dir etcd --unsafe-no-fsync
daemon api kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.244.0.1 \
    --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://api --service-account-key-file api.key \
    --service-account-signing-key-file api.key --kubelet-preferred-address-types InternalIP

# Three, for the broker's anti-affinity.
imports=()
for number in 1 2 3; do
    "$RIG/node.sh" $number
    for archive; do ctr -a node-$number/containerd.sock -n k8s.io images import "$archive"; done >log/import-$number &
    imports+=($!)
done

until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 1; done
daemon controllers kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
    --root-ca-file api.crt --service-account-private-key-file api.key --flex-volume-plugin-dir "$STATE/flex"
daemon scheduler kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
# The zeros leave alone what is machine-wide.
daemon proxy kube-proxy --kubeconfig kubeconfig --hostname-override node-1 --masquerade-all --oom-score-adj 0 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
cat >Corefile <<.
.:53 {
    bind 10.244.0.1
    kubernetes cluster.local in-addr.arpa {
        kubeconfig $KUBECONFIG box
        ttl 30
    }
    cache 30
    template ANY ANY broker-nodes {
        rcode NXDOMAIN
    }
}
.
daemon names coredns -conf Corefile

{
    cat <<.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
.
    # None is used twice. They are "local", since fsGroup does not hold for hostPath.
    for number in $(seq 24); do
        mkdir -p volumes/$number
        cat <<.
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$number}
spec:
  storageClassName: fast
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $STATE/volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
.
    done
} | kubectl apply -f - >/dev/null
for import in "${imports[@]}"; do wait "$import"; done
