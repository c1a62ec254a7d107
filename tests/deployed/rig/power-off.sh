#!/bin/bash
# power-off.sh NUMBER: end a node of the box and all its pods at once. Their peers are not told. node.sh starts it again.
. "$(dirname "$0")/env.sh"
set -e
# kubelet, containerd and its shims share the node's mounts. Each container is a child of a shim.
node=$(pgrep --delimiter , --ns "$(cat "$STATE/node-$1/pid")" --nslist mnt)
kill -STOP ${node//,/ } || true # a short-lived one may have ended
for pod in $(pgrep --parent "$node" --exact sleep); do nsenter --target "$pod" --net ip link set eth0 down; done
kill -KILL $(pgrep --parent "$node") ${node//,/ } || true
rm "$STATE/node-$1/containerd.sock"
