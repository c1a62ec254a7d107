#!/bin/bash
# machines.sh CACHE STATE: boots mq1, mq2 and mq3 (10.0.0.11 to 13) from what machine-root.sh has made, in namespaces of
# our own. What they write is in STATE. The operator (10.0.0.1) serves RabbitMQ's packages and stores the backups.
#
# Each line of standard input is a command, such as `power_off mq1` or `boot mq1`. All ends when that input does.
set -eu
cache=$1 state=$2
if [ $# = 2 ]; then
    group=$(findmnt -n -f -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/hubex-machines-$$
    mkdir "$group"
    trap 'find "$group" -depth -type d -delete' EXIT
    (
        echo 0 >"$group/cgroup.procs"
        exec unshare --net --mount --pid --cgroup --fork --kill-child --mount-proc "$0" "$cache" "$state" inside
    )
    exit
fi

umount -l /sys
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
ip link set lo up
ip link add switch address 02:00:00:00:00:01 type bridge
ip addr add 10.0.0.1/24 dev switch
ip link set switch up
ssh-keygen -q -t ed25519 -N '' -f "$state/key"
echo 127.0.0.1 localhost >"$state/hosts"
mount --bind "$state/hosts" /etc/hosts
echo 0 >"$state/delay-ms"

python3 -m http.server --bind 10.0.0.1 --directory "$cache/source" 8001 &>"$state/source.log" &
mount -t tmpfs tmpfs "$cache/tools/mnt"
chroot "$cache/tools" restic-rest-server --no-auth --path /mnt --listen 10.0.0.1:8002 &>"$state/backups.log" &

# plug NAME NUMBER: the machine's network, which outlasts its disk.
plug() {
    echo "10.0.0.1$2 $1 mq.example.org" >>/etc/hosts
    ip netns add $1
    ip link add $1 mtu 9000 type veth peer name eth0 netns $1 mtu 9000
    ip link set $1 master switch up
    ip -n $1 addr add 10.0.0.1$2/24 dev eth0
    ip -n $1 link set lo up

    # A slow cable leads to a remote switch of the machine's own, which `delay` uses.
    python3 "$(dirname "$0")/wire.py" $1-near $1-far "$state/delay-ms" &
    until ip link show $1-far &>/dev/null; do sleep 0.1; done
    ip link add $1-remote up type bridge
    ip link set $1-near master switch mtu 9000 up
    ip link set $1-far master $1-remote mtu 9000 up
}

# delay MILLISECONDS: sets the delay of each machine's cable. With 0, the frames bypass wire.py, which would take a
# fifth of a core from the machines.
delay() {
    local name
    echo $1 >"$state/delay-ms"
    for name in mq1 mq2 mq3; do
        if [ $1 = 0 ]; then
            ip link set $name master switch
        else
            ip link set $name master $name-remote
        fi
        # Both switches must forget on which side the machine was.
        ip link set $name-near type bridge_slave fdb_flush
        ip link set $name-far type bridge_slave fdb_flush
    done
}

# boot NAME: starts a machine with an empty disk.
boot() {
    local own=$(mktemp -d "$state/$1.XXXX")
    local group=/sys/fs/cgroup/$(basename "$own")
    chmod 755 "$own"
    ln -sfn "$own" "$state/$1"
    mkdir -p "$own"/{written,work,root} "$group"
    mount -t overlay overlay -o "lowerdir=$cache/root,upperdir=$own/written,workdir=$own/work" "$own/root"
    install -D -m 644 "$state/key.pub" "$own/root/home/alice/.ssh/authorized_keys"
    # As Debian's installer writes it.
    printf '127.0.0.1 localhost\n127.0.1.1 %s\n' $1 >"$own/root/etc/hosts"
    : >"$own/root/etc/resolv.conf"
    ip -n $1 link set eth0 up
    (
        echo 0 >"$group/cgroup.procs"
        SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --boot --directory "$own/root" --machine $1 \
            --register=no --keep-unit --resolv-conf=off --link-journal=no --console=read-only \
            --network-namespace-path /run/netns/$1 --capability=CAP_NET_ADMIN
    ) </dev/null >"$own/console" 2>&1 &
}

# power_off NAME: the machine vanishes. Its peers are not told, and their packets are dropped.
power_off() {
    ip -n $1 link set eth0 down
    # In another site, no router would say that the address is unreachable.
    ip neighbour replace "10.0.0.1${1#mq}" lladdr "$(ip -n $1 -brief link show eth0 | awk '{print $3}')" dev switch
    echo 1 >"/sys/fs/cgroup/$(basename "$(readlink "$state/$1")")/cgroup.kill"
    rm -rf /run/systemd/nspawn/{propagate,locks}/*$1*
}

for number in 1 2 3; do
    plug mq$number $number
    boot mq$number
done
echo ready
while read -r command; do
    $command
    echo ready
done
