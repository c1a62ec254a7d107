#!/bin/sh
# restore.sh: puts what /etc/hubex lacks back from the backup (docs/how-to/back-up.md). Runs as hubex-admin.
# It prints "restored", or nothing if there is no backup. It fails if it cannot tell.
set -eu
umask 077
cd /etc/hubex
# A machine that died may have left its lock.
read_backup() { restic --no-lock "$@"; }

status=0
snapshots=$(read_backup list snapshots) || status=$?
# Exit code 10 means that there is no repository yet.
[ $status != 10 ] || exit 0
[ $status = 0 ] || exit $status
[ -n "$snapshots" ] || exit 0

rm -rf .restored
# Only one machine has a pilot's authority, but any of them may have the newest directory.
if [ "$(read_backup snapshots --json --tag authority)" = "[]" ]; then tag=machine; else tag=authority; fi
read_backup restore --quiet --tag $tag latest:/etc/hubex --target .restored >&2
read_backup dump --tag directory latest /etc/hubex/directory-backup.toml >.restored/clients.toml

# The playbook takes these two files as proof of the others, so they come last.
mkdir .restored/.last
for file in admin.password tls/books.json; do
    [ ! -e .restored/$file ] || mv .restored/$file .restored/.last
done
find .restored -mindepth 1 -maxdepth 1 ! -name .last -exec cp -a --update=none {} . \;
[ ! -e .restored/.last/books.json ] || mv .restored/.last/books.json tls
[ -e admin.password ] || mv .restored/.last/admin.password .
rm -r .restored
echo restored
