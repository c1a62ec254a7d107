#!/bin/sh
# restore.sh: puts what /etc/hubex lacks back from the backup (docs/how-to/back-up.md). Runs as hubex-admin.
# It prints the times of what it has restored, or nothing if there is no backup. It fails if it cannot tell.
set -eu
umask 077
cd /etc/hubex
# A machine that died may have left its lock.
read_backup() { restic --no-lock "$@"; }
# field NAME SNAPSHOT: prints a text field of the snapshot's JSON, and fails without one.
field() { printf %s "$2" | sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p" | grep .; }
time_of() { taken_at=$(field time "$1") && date --utc --date "$taken_at" '+%F %T UTC'; }
exists() { [ -e "$1" ] || [ -L "$1" ]; }

# A move is atomic, so a failure leaves no half file that the next run would keep.
move_missing() {
    for saved in "$1"/* "$1"/.[!.]*; do
        exists "$saved" && [ "$saved" != .restored/.last ] || continue
        place=./${saved#.restored/}
        if ! exists "$place"; then
            mv "$saved" "$place"
        elif [ -d "$saved" ]; then
            move_missing "$saved"
        fi
    done
}

status=0
snapshots=$(read_backup list snapshots) || status=$?
# Exit code 10 means that there is no repository yet.
[ $status != 10 ] || exit 0
[ $status = 0 ] || exit $status
[ -n "$snapshots" ] || exit 0

rm -rf .restored
# Only one machine has a pilot's authority, but any of them may have the newest directory.
if [ "$(read_backup snapshots --json --tag authority)" = "[]" ]; then tag=machine; else tag=authority; fi
keys=$(read_backup snapshots --json --tag $tag latest)
directory=$(read_backup snapshots --json --tag directory latest)
keys_time=$(time_of "$keys")
directory_time=$(time_of "$directory")
read_backup restore --quiet "$(field id "$keys"):/etc/hubex" --target .restored >&2
read_backup dump "$(field id "$directory")" /etc/hubex/directory-backup.toml >.restored/clients.toml

# The playbook takes these two files as proof of the others, so they come last.
mkdir .restored/.last
for file in admin.password tls/books.json; do
    [ ! -e .restored/$file ] || mv .restored/$file .restored/.last
done
move_missing .restored
[ ! -e .restored/.last/books.json ] || mv .restored/.last/books.json tls/
[ -e admin.password ] || mv .restored/.last/admin.password .
rm -r .restored
echo "restored the keys from the backup of $keys_time, and the directory's file from that of $directory_time"
