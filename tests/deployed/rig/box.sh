#!/bin/bash
# Namespaces of our own, in which nothing machine-wide can be written. All in them ends when standard input does.
. "$(dirname "$0")/env.sh"
set -e
[ "$1" = inside ] || exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc \
    --propagation private "$0" inside

mkdir -p "$STATE/log"
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net # net.* is this namespace's own
mount -o remount,bind,ro /proc/sys
# Plain files in the place of six tunables: kubelet finds what it wants, and writes nothing.
for each in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$STATE/tunable.$(basename "${each%=*}")
    echo "${each#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${each%=*}"
done

umount -l /sys
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for each in cpu cpuacct cpuset memory devices freezer blkio pids; do
    mkdir "/sys/fs/cgroup/$each"
    mount -t cgroup -o "$each" cgroup "/sys/fs/cgroup/$each"
    mount -o remount,bind,ro "/sys/fs/cgroup/$each"
done
mount -o remount,ro /sys/fs/cgroup

mount -t tmpfs tmpfs /run
for each in /var/lib /var/log; do
    mkdir -p "$STATE/box$each"
    mount --bind "$STATE/box$each" "$each"
done
# What these two hold stays readable: the tests' Python may be in /opt.
for each in /etc /opt; do
    mkdir -p "$STATE$each"/{up,work}
    mount -t overlay overlay -o "lowerdir=$each,upperdir=$STATE$each/up,workdir=$STATE$each/work" "$each"
done

ip link set lo up
ip link add cni0 type bridge
ip addr add 10.244.0.1/16 dev cni0
ip link set cni0 up promisc on
ip route add 10.96.0.0/16 dev cni0
ip route add default dev cni0
echo 1 >/proc/sys/net/ipv4/ip_forward

echo ready
exec tini -- cat
