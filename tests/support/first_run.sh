#!/bin/bash
# Runs the README's two commands as a newcomer would: on a minimal Debian, without root, sudo or python3-venv.
# It tries the checkout's last commit, and needs root and micromamba to make the systems, which it deletes afterwards.
# This is a step of docs/how-to/contributors/make-a-release.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if ((EUID != 0)); then
    echo "first run: run this as root, because each Debian runs in a chroot" >&2
    exit 2
fi
command -v debootstrap >/dev/null || sh deploy/local/apt_install.sh debootstrap

umask 022
# /tmp may be too small, or may forbid devices.
scratch=$(mktemp -d /var/tmp/hubex-first-run.XXXXXX)
trap 'rm -rf --one-file-system "$scratch"' EXIT
certificates=/etc/ssl/certs/ca-certificates.crt

# `make_debian SUITE PACKAGES` installs a minimal Debian with these comma-separated packages, and the user `newcomer`.
make_debian() {
    local root=$scratch/$1
    if ! unshare --mount debootstrap --variant=minbase --include="$2" "$1" "$root" >"$root.log" 2>&1; then
        tail "$root.log" >&2
        exit 2
    fi
    chroot "$root" useradd --create-home newcomer
    echo "127.0.0.1 localhost $(uname -n)" >"$root/etc/hosts"
    # The new system trusts the same authorities as this machine, which may reach the registries through a proxy.
    cp "$certificates" "$root$certificates"
}

# `try_readme SUITE STEPS` runs the shell text STEPS as the newcomer, and then both commands in the folder where it ends.
try_readme() {
    local environment=(PATH=/usr/local/bin:/usr/bin HOME=/home/newcomer USER=newcomer LANG=C.UTF-8 "PIP_CERT=$certificates")
    for name in http_proxy https_proxy no_proxy PIP_INDEX_URL; do
        if [[ -v $name ]]; then environment+=("$name=${!name}"); fi
    done
    # The mounts and processes end with the namespace's first process. That must stay a shell, which reaps orphans.
    unshare --mount --pid --fork --kill-child sh -euc '
        mount -t proc proc "$0/proc"
        for folder in /sys /dev; do mount --rbind "$folder" "$0$folder"; done
        chroot --userspec=newcomer:newcomer "$0" "$@" || exit' \
        "$scratch/$1" env -i "${environment[@]}" sh -ec "cd; $2; ./hubex demo --once; ./hubex test -rsfE"
}

echo "== Debian 12: a plain clone, and conda-forge's Python beside the distribution's older one"
make_debian bookworm python3,ca-certificates,git
micromamba create --yes --quiet --override-channels --channel conda-forge --always-copy \
    --prefix "$scratch/bookworm/opt/python" --relocate-prefix /opt/python "python=$(<.python-version)"
ln -s "/opt/python/bin/python$(<.python-version)" "$scratch/bookworm/usr/local/bin/"
git bundle create --quiet "$scratch/bookworm/srv/hubex.bundle" HEAD
try_readme bookworm 'git -c advice.detachedHead=false clone --quiet /srv/hubex.bundle; cd hubex'

echo "== Debian unstable: its own Python, no git, no package lists, umask 077, and an unusual path"
make_debian sid python3,ca-certificates
find "$scratch/sid/var/lib/apt/lists" -type f -delete
# The index of unstable expires within a week, and a mirror's copy may be older. debootstrap has just made this system
# from that copy. apt still checks its signature.
echo 'Acquire::Check-Valid-Until "false";' >"$scratch/sid/etc/apt/apt.conf.d/99old-mirror"
git archive --prefix="Téléchargements/hubex (1)/" HEAD >"$scratch/sid/srv/hubex.tar"
try_readme sid 'umask 077; tar -xf /srv/hubex.tar; cd "Téléchargements/hubex (1)"'

echo "== Both commands pass on Debian 12 and unstable."
