#!/bin/bash
# machines.sh ROOT STATE: boots mq1, mq2 and mq3 (10.0.0.11 to 13) from ROOT, in namespaces of our own. What they write
# is in STATE. All ends when standard input does.
set -eu
root=$1 state=$2
if [ $# = 2 ]; then
    group=$(findmnt -n -f -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/hubex-machines-$$
    mkdir "$group"
    trap 'find "$group" -depth -type d -delete' EXIT
    (
        echo 0 >"$group/cgroup.procs"
        exec unshare --net --mount --pid --cgroup --fork --kill-child --mount-proc "$0" "$root" "$state" inside
    )
    exit
fi

umount -l /sys
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
ip link set lo up
ip link add switch type bridge
ip addr add 10.0.0.1/24 dev switch
ip link set switch up
ssh-keygen -q -t ed25519 -N '' -f "$state/key"
echo 127.0.0.1 localhost >"$state/hosts"
mount --bind "$state/hosts" /etc/hosts

for number in 1 2 3; do
    name=mq$number
    own=$state/$name
    echo "10.0.0.1$number $name mq.example.org" >>/etc/hosts
    ip netns add $name
    ip link add $name type veth peer eth0 netns $name
    ip link set $name master switch up
    ip -n $name addr add 10.0.0.1$number/24 dev eth0
    ip -n $name link set eth0 up
    ip -n $name link set lo up
    mkdir -p "$own"/{written,work,root} /sys/fs/cgroup/$name
    mount -t overlay overlay -o "lowerdir=$root,upperdir=$own/written,workdir=$own/work" "$own/root"
    install -D -m 644 "$state/key.pub" "$own/root/home/alice/.ssh/authorized_keys"
    # As Debian's installer writes it.
    printf '127.0.0.1 localhost\n127.0.1.1 %s\n' $name >"$own/root/etc/hosts"
    : >"$own/root/etc/resolv.conf"
    (
        echo 0 >/sys/fs/cgroup/$name/cgroup.procs
        SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --boot --directory "$own/root" --machine $name \
            --register=no --keep-unit --resolv-conf=off --link-journal=no --console=read-only \
            --network-namespace-path /run/netns/$name
    ) </dev/null >"$own/console" 2>&1 &
done
echo ready
cat
