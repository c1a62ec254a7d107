#!/bin/sh
# pilot.sh FOLDER HOST…: what /etc/hubex needs besides hubex.toml, where your own PKI gives no certificates yet. HOST:
# names and addresses by which the broker is reached; its certificate is tls/servers/broker.pem. All last a year. What
# is there already stays. `hubex` must be on the PATH.
set -eu
umask 077
folder=$1
shift
mkdir -p "$folder"
# Hexadecimal digits are the same secret for every reader (docs/how-to/change-a-secret.md#what-a-secret-may-hold).
secret() { [ -s "$folder/$1" ] || od -An -N24 -tx1 /dev/urandom | tr -d ' \n' >"$folder/$1"; }
secret watch.token
[ -s "$folder/cluster.pem" ] || sh "$(dirname "$0")/cluster.sh" >"$folder/cluster.pem"
[ ! -e "$folder/admin.password" ] || exit 0
export HUBEX_DIRECTORY__FILE="$folder/clients.toml" # the audit log is beside it
hubex pki init --folder "$folder/tls"
for user in hubex-router hubex-admin hubex-watch; do
    hubex pki issue "$user" --folder "$folder/tls"
    ln -s "clients/$user.pem" "$folder/tls/$user.pem"
done
for host; do set -- "$@" --host "$host" && shift; done
hubex pki issue broker --folder "$folder/tls" "$@"
for name in erlang.cookie monitor.password admin.password; do secret "$name"; done
