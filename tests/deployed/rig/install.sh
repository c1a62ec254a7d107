#!/bin/bash
# Put the programs into the cache. Debian's packages are unpacked, not installed: no service starts.
. "$(dirname "$0")/env.sh"
set -e
cd "$CACHE"

unpack() {
    local named=(buildah conntrack containerd containernetworking-plugins debootstrap docker.io iptables runc tini)
    local libraries=$(apt-get install --simulate --no-install-recommends "${named[@]}" | awk '$1 == "Inst" && $2 ~ /^lib/ { print $2 }')
    rm -rf debs tools links
    mkdir debs tools links
    (cd debs && apt-get -q download "${named[@]}" $libraries)
    for package in debs/*.deb; do dpkg-deb -x "$package" tools; done
    for name in ip{,6}tables{,-save,-restore}; do ln -s "$tools/sbin/xtables-nft-multi" "links/$name"; done
    rm -r debs
}

conda() {
    rm -rf k k2
    local create=(micromamba create --yes --quiet --override-channels --channel conda-forge)
    "${create[@]}" --prefix "$PWD/k" kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 docker-compose=5.5.1
    "${create[@]}" --prefix "$PWD/k2" coredns=1.8.4
}

backups() {
    rm -rf k3
    micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$PWD/k3" restic=0.18 rclone
}

ingress() {
    rm -rf traefik
    micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$PWD/traefik" traefik=3
}

# A Debian in the place of the Dockerfile's base, which only a registry of images has.
base() {
    rm -rf base
    unshare --mount --pid --fork debootstrap --variant=minbase \
        --include=ca-certificates,procps,curl bookworm base
    micromamba create --yes --quiet --override-channels --channel conda-forge --always-copy \
        --prefix "$PWD/base/opt/python" --relocate-prefix /opt/python "python=$(<"$RIG/../../../.python-version")"
    ln -s /opt/python/bin/python{,3} base/usr/local/bin/
    ln -sf /etc/ssl/certs/ca-certificates.crt base/opt/python/ssl/cert.pem
}

for step; do
    [ -e "$step.done" ] || { $step; touch "$step.done"; }
done
