#!/bin/sh
# start-node.sh VERSION SECONDS: starts this machine's node of the broker anew, with a package that fits VERSION.
set -eu
version=$1 seconds=$2
# Go on when Ansible is cut: nobody wants a node that stays drained.
trap '' HUP
exec 9>/run/hubex-start-node.lock
flock --verbose --wait "$seconds" 9
exec 3>&1 >/var/log/hubex-start-node.log 2>&1 </dev/null
trap 'tail -n 30 /var/log/hubex-start-node.log >&3' EXIT
fits() { case $(dpkg-query -W -f '${db:Status-Status} ${Version}' rabbitmq-server) in "installed "$version) ;; *) false ;; esac; }

if systemctl is-active --quiet rabbitmq-server; then
    fits || rabbitmqctl enable_feature_flag all
    rabbitmq-upgrade await_online_quorum_plus_one --timeout "$seconds"
    # It fails when a connection closes while it looks at it.
    rabbitmq-upgrade drain || rabbitmq-upgrade drain
fi
! systemctl cat rabbitmq-server >/dev/null || systemctl stop rabbitmq-server
fits || DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends -o DPkg::Lock::Timeout="$seconds" \
    -o Dpkg::Options::=--force-confold "rabbitmq-server=$version"
systemctl reset-failed rabbitmq-server || true
systemctl enable rabbitmq-server
timeout "$seconds" systemctl start rabbitmq-server || {
    echo "The node has not started: see /var/log/rabbitmq. After a stop of all nodes, it waits for a second one."
    exit 1
}
