#!/bin/sh
# backup.sh: saves /etc/hubex and the directory in force with restic (docs/how-to/back-up.md). Runs as hubex-admin.
set -eu
umask 077
cd /etc/hubex

# Keys and revocations are saved even while the broker is away. Only a complete backup counts for health.
is_complete=true
if hubex topology export >.export; then mv .export directory-backup.toml; else is_complete=false; fi

status=0
restic --no-lock cat config >/dev/null 2>&1 || status=$?
# Exit code 10 means that there is no repository yet.
[ $status != 10 ] || restic init

tag=machine
[ ! -e tls/books.json ] || tag=authority
# A machine that is cut off still has an old export, which a restore must not take for the newest.
! $is_complete || tag=$tag,directory
# A command of the authority locks this folder, so no half-made change is saved.
flock tls restic backup --quiet --retry-lock 5m --tag $tag --exclude last-backup --exclude .export /etc/hubex
$is_complete
touch last-backup

# A storage that only appends refuses this. The backup has succeeded all the same.
restic unlock --quiet &&
    restic forget --quiet --retry-lock 5m --host "$(uname -n)" --keep-within 2d --keep-daily 30 --keep-monthly 12 --prune ||
    echo "Old backups were not removed."
