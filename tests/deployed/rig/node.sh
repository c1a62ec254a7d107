#!/bin/bash
# node.sh NUMBER: start containerd and kubelet, with /run, /var/lib and /var/log of their own. They make no cgroup, so no
# limit holds, and ask for no lower OOM score.
. "$(dirname "$0")/env.sh"
set -e
number=$1
node=$STATE/node-$number
[ "$2" = inside ] || exec unshare --mount --propagation private "$0" "$number" inside

mkdir -p "$node"/{lib,log,cni}
mount -t tmpfs tmpfs /run
mount --bind "$node/lib" /var/lib
mount --bind "$node/log" /var/log
mount --make-rshared /
cd "$node"
cat >cni/10.conflist <<.
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "ipam": {
  "type": "host-local", "routes": [{"dst": "0.0.0.0/0"}], "ranges": [[{
    "subnet": "10.244.0.0/16", "gateway": "10.244.0.1", "rangeStart": "10.244.$number.2", "rangeEnd": "10.244.$number.250"}]]}}]}
.
cat >containerd.toml <<.
version = 2
grpc.address = "$node/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:1"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "$tools/lib/cni", conf_dir = "$node/cni"}
.
cat >kubelet.yaml <<.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
port: 1026$number
healthzPort: 0
containerRuntimeEndpoint: unix://$node/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
maxOpenFiles: 20000
makeIPTablesUtilChains: false
evictionHard: {nodefs.available: 1Gi}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
volumePluginDir: $node/flex
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: ""
.
daemon containerd-$number containerd -c containerd.toml
until [ -S containerd.sock ]; do sleep 0.2; done
daemon kubelet-$number kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --hostname-override node-$number \
    --node-ip 10.244.0.1 --housekeeping-interval 60s
echo $! >pid
