#!/bin/sh
# unstable.sh FOLDER [COMMAND…]: makes a root of Debian unstable with its RabbitMQ, the series that its makers support,
# unless FOLDER has one. The local brokers of COMMAND then run that RabbitMQ. Needs root.
set -eu
root=$(realpath -m "$1")
shift
if [ ! -e "$root/complete" ]; then
    echo "hubex: installing Debian unstable's RabbitMQ into $root (once)" >&2
    command -v debootstrap >/dev/null || sh "$(dirname "$0")/../../deploy/local/apt_install.sh" debootstrap
    # An interrupted installation leaves only this folder, and no mount in it.
    partial=$root.partial
    rm -rf --one-file-system "$partial"
    mkdir -p "$partial"
    unshare --mount debootstrap --variant=minbase sid "$partial" >"$root.log" || { tail "$root.log" >&2; exit 1; }
    # The package must not start its broker.
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$partial/usr/sbin/policy-rc.d"
    DEBIAN_FRONTEND=noninteractive unshare --mount --root "$partial" --mount-proc \
        apt-get install --yes --no-install-recommends rabbitmq-server >/dev/null
    echo "127.0.0.1 localhost" >"$partial/etc/hosts"
    touch "$partial/complete"
    mv --no-target-directory "$partial" "$root"
fi
[ $# -gt 0 ] || exit 0
export HUBEX_RABBITMQ="chroot $root /usr/lib/rabbitmq/bin"
# The mounts end with the command.
exec unshare --mount sh -euc '
    for folder in /proc /sys /dev /tmp ${TMPDIR:+"$TMPDIR"} "$PWD"; do mount --mkdir --rbind "$folder" "$0$folder"; done
    exec "$@"' "$root" "$@"
