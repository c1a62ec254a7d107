#!/bin/bash
# machine-root.sh CACHE RABBITMQ_4_2 LAST_RELEASE: makes CACHE/machines, with all that the test machines need offline.
#
#   root      Debian 13 with systemd, SSH, the Python of hubex, and no broker. It holds a mirror of the packages that the playbook installs.
#   source    a signed package source with RabbitMQ 4.2 and 4.3, in the place of that of RabbitMQ's makers
#   tools     Debian 13 with the server of the backups
#   wheels    what the guide's own commands install on the operator's machine
#
# RABBITMQ_4_2 is the folder of that release as its makers build it, with `plugins` and `escript`.
# LAST_RELEASE is the commit from which the tests upgrade. It may lock other versions than the checkout does.
set -euo pipefail
checkout=$(realpath "$(dirname "$0")/../../..")
cache=$1/machines
rabbitmq_4_2=$2
last_release=$3
python=python$(<"$checkout/.python-version")
mkdir -p "$cache"
cd "$cache"

# inside ROOT SCRIPT
inside() { DEBIAN_FRONTEND=noninteractive LANG=C.UTF-8 unshare --mount --root "$1" --mount-proc sh -euc "$2"; }

base() {
    debootstrap --variant=minbase trixie base
    # No package may start its service. The cache is thrown away after a crash, so dpkg need not sync.
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin base/usr/sbin/policy-rc.d
    echo force-unsafe-io >base/etc/dpkg/dpkg.cfg.d/unsafe
    echo 'APT::Install-Recommends false;' >base/etc/apt/apt.conf.d/no-recommends
}

# A mirror may be a snapshot, whose list of unstable is still signed but past its date.
tools() {
    cp -a base tools
    inside tools 'apt-get update
        apt-get install --yes apt-utils gpg gpg-agent restic-rest-server
        sed -n "s/^deb \(.*\) trixie main/deb [check-valid-until=no] \1 sid main/p" /etc/apt/sources.list \
            >/etc/apt/sources.list.d/unstable.list
        apt-get update
        cd /srv
        apt-get download "rabbitmq-server/sid"
        dpkg-deb --raw-extract rabbitmq-server_4.3.*_all.deb unpacked'
}

# All three packages have the scripts and the unit of Debian unstable's, and depend on Debian 13's Erlang.
source() {
    local srv=$cache/tools/srv part
    rm -rf "$srv"/{source,4.*}
    mkdir -p "$srv"/source/{pool,dists/trixie/main/binary-amd64} "$srv/4.4/DEBIAN"
    cp -a "$srv/unpacked" "$srv/4.3"
    rm "$srv/4.3/DEBIAN/md5sums"
    sed -i -E '/^Depends:/ { s/ \(>= [^)]*\)//g; s/ rabbitmqadmin-ng,// }' "$srv/4.3/DEBIAN/control"

    cp -a "$srv/4.3" "$srv/4.2"
    sed -i 's/^Version: .*/Version: 4.2.5-1/' "$srv/4.2/DEBIAN/control"
    for part in "$srv"/4.2/usr/lib/rabbitmq/lib/rabbitmq_server-*/{plugins,escript}; do
        rm -r "$part"
        cp -rL "$rabbitmq_4_2/$(basename "$part")" "$part"
    done

    # Unstable compiles 4.3 for a newer Erlang than Debian 13 has, so this package brings that Erlang with it.
    local erlang=/usr/lib/rabbitmq/erlang
    micromamba create --yes --quiet --override-channels --channel conda-forge --always-copy \
        --prefix "$srv/4.3$erlang" --relocate-prefix $erlang erlang=29
    rm -rf "$srv/4.3$erlang"/{include,share,man,conda-meta,lib/perl5,bin/perl*,bin/openssl}
    echo "PATH=$erlang/lib/erlang/bin:\$PATH" | tee -a "$srv"/4.3/usr/lib/rabbitmq/lib/*/sbin/rabbitmq-defaults

    # A package that only has a higher number shows that `apt upgrade` stays in the series.
    sed 's/^Version: .*/Version: 4.4.0-1/' "$srv/4.3/DEBIAN/control" >"$srv/4.4/DEBIAN/control"

    inside tools 'cd /srv/source
        for series in ../4.*; do dpkg-deb -Znone --build $series pool; done
        apt-ftparchive packages pool >dists/trixie/main/binary-amd64/Packages
        export GNUPGHOME=$(mktemp -d)
        gpg --batch --passphrase "" --quick-generate-key "hubex test source" rsa3072 sign never
        gpg --armor --export >key.asc
        cd dists/trixie
        apt-ftparchive -o APT::FTPArchive::Release::Codename=trixie -o APT::FTPArchive::Release::Components=main \
            release . >/tmp/Release
        gpg --clearsign --output InRelease /tmp/Release
        gpgconf --kill all'
    mv "$srv/source" source
}

root() {
    cp -a base root
    cp source/pool/rabbitmq-server_4.3.* root/tmp/rabbitmq.deb
    micromamba create --yes --quiet --override-channels --channel conda-forge --always-copy \
        --prefix "$cache/root/opt/$python" --relocate-prefix "/opt/$python" "${python/python/python=}"
    ln -s "/opt/$python/bin/$python" root/usr/local/bin/
    ln -sf /etc/ssl/certs/ca-certificates.crt "root/opt/$python/ssl/cert.pem"
    inside root 'apt-get update
        apt-get install --yes systemd-sysv dbus openssh-server sudo python3-apt apt-utils procps
        apt-get clean
        apt-get install --yes --download-only /tmp/rabbitmq.deb haproxy python3-venv logrotate ca-certificates restic \
            prometheus promtool prometheus-alertmanager nftables
        mkdir /srv/debs
        cd /srv/debs
        mv /var/cache/apt/archives/*.deb .
        apt-ftparchive packages . >Packages
        echo "deb [trusted=yes] file:/srv/debs ./" >/etc/apt/sources.list
        printf "[global]\nno-index = true\nfind-links = /srv/wheels\n" >/etc/pip.conf
        useradd --create-home alice
        echo "alice ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/alice
        rm -rf /tmp/* /usr/sbin/policy-rc.d /etc/apt/apt.conf.d/no-recommends /etc/hostname /var/lib/apt/lists/* /var/lib/dbus/*
        : >/etc/machine-id'
}

for step in base tools source root; do
    [ ! -e $step.done ] || continue
    rm -rf $step
    $step
    touch $step.done
done

git -C "$checkout" show "$last_release":requirements/{hub,otel}.lock >last-release.lock
locks=("$checkout"/requirements/{ansible,build,hub,otel}.lock last-release.lock)
cat "${locks[@]}" | cmp -s - locks.done && exit
download=("$python" -m pip download --quiet --no-deps --require-hashes --only-binary :all:)
"${download[@]}" -r "${locks[0]}" -r "${locks[1]}" --dest wheels
version_of() { inside root "$1 -V" | cut -d' ' -f2; }
"${download[@]}" -r "${locks[2]}" -r "${locks[3]}" --python-version "$(version_of "$python")" --dest root/srv/wheels
# The last release's own playbook uses Debian's Python, and this one may install that release too.
for each in python3 "$python"; do
    "${download[@]}" -r last-release.lock --python-version "$(version_of "$each")" --dest root/srv/wheels
done
cat "${locks[@]}" >locks.done
