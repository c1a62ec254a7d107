#!/bin/bash
# machine-root.sh CACHE: makes CACHE/machines/root, a Debian unstable with systemd, SSH and no broker, and Ansible beside
# it. The machines reach no network, so their root has a mirror of what the playbook installs.
set -euo pipefail
checkout=$(realpath "$(dirname "$0")/../../..") cache=$1/machines
root=$cache/root
inside() { DEBIAN_FRONTEND=noninteractive unshare --mount --root "$root" --mount-proc sh -euc "$1"; }

if [ ! -e "$cache/complete" ]; then
    sh "$checkout/tests/support/unstable.sh" "$1/unstable"
    rm -rf "$cache" && mkdir -p "$cache"
    cp -ax "$1/unstable" "$root"
    inside 'apt-get purge --yes rabbitmq-server
        ! id rabbitmq || userdel rabbitmq
        apt-get install --yes --no-install-recommends systemd-sysv dbus openssh-server sudo python3-apt apt-utils procps
        apt-get clean
        apt-get install --yes --no-install-recommends --download-only rabbitmq-server haproxy python3-venv logrotate
        mkdir /srv/debs && cd /srv/debs && mv /var/cache/apt/archives/*.deb . && apt-ftparchive packages . >Packages
        echo "deb [trusted=yes] file:/srv/debs ./" >/etc/apt/sources.list
        printf "[global]\nno-index = true\nfind-links = /srv/wheels\n" >/etc/pip.conf
        useradd --create-home alice
        echo "alice ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/alice
        rm -rf /usr/sbin/policy-rc.d /etc/rabbitmq /var/lib/rabbitmq /etc/hostname /var/lib/apt/lists/* /var/lib/dbus/*
        : >/etc/machine-id'
    python3 -m venv "$cache/ansible"
    touch "$cache/complete"
fi

locks=("$checkout"/requirements/{ansible,hub,otel}.lock)
cat "${locks[@]}" | cmp -s - "$cache/complete" && exit
"$cache/ansible/bin/pip" install --quiet --no-deps --require-hashes -r "${locks[0]}"
"$cache/ansible/bin/pip" download --quiet --no-deps --require-hashes -r "${locks[1]}" -r "${locks[2]}" \
    --python-version "$(inside 'python3 -V' | cut -d' ' -f2)" --only-binary :all: --dest "$root/srv/wheels"
cat "${locks[@]}" >"$cache/complete"
