#!/bin/sh
# backup.sh [--scheduled]: saves /etc/hubex and the directory in force with restic (docs/how-to/back-up.md). Runs as hubex-admin.
#
# Without --scheduled, the run is the first set-up, which may make the repository. With HUBEX_BACKUP_PRUNES=yes, the first run of
# each day also removes old backups.
set -eu
umask 077
cd /etc/hubex
host=${RESTIC_HOST:-$(uname -n)}
# With this variable, restic would remove the old backups of this host only.
unset RESTIC_HOST
fail() {
    echo "$*" >&2
    exit 1
}

# The file `repository` has the id of the repository that was set up, behind a digest of its address. A share that is not mounted
# has the same address, and no repository or another one.
address=$(printf %s "$RESTIC_REPOSITORY" | sha256sum | cut -c1-16)
known_id=$(sed -n "s/^$address //p" repository 2>/dev/null || true)
status=0
config=$(restic --no-lock cat config) || status=$?
# Exit code 10 means that there is no repository.
if [ $status = 10 ]; then
    [ "${1-}" != --scheduled ] || fail "There is no repository. Is its storage mounted? Only the first set-up makes one."
    # Release 3.0.0 left only the stamp.
    if [ -n "$known_id" ] || { [ -e last-backup ] && [ ! -e repository ]; }; then
        fail "The repository of the earlier backups is gone. Is its storage mounted? See docs/how-to/back-up.md."
    fi
    restic init
    config=$(restic --no-lock cat config)
elif [ $status != 0 ]; then
    exit $status
fi
id=$(printf %s "$config" | sed -n 's/.*"id": *"\([0-9a-f]*\)".*/\1/p')
[ "$id" = "${known_id:-$id}" ] || fail "This is not the repository that was set up. Is its storage mounted?"
echo "$address $id" >.repository && mv .repository repository

# A command of the authority locks the folder tls, so no half-made change is read.
digest_of_books() { [ ! -e tls/books.json ] || flock tls sha256sum tls/books.json; }

save() {
    saved_books=$(digest_of_books)
    # Keys and revocations are saved even while the broker is away. Only a complete backup counts for health.
    is_complete=true
    if hubex topology export >.export; then mv .export directory-backup.toml; else is_complete=false; fi

    tag=machine
    [ ! -e tls/books.json ] || tag=authority
    # A machine that is cut off still has an old export, which a restore must not take for the newest.
    ! $is_complete || tag=$tag,directory
    # A prune that was interrupted leaves a lock that stops every backup. restic removes only the locks of processes that have ended.
    restic unlock --quiet
    flock tls restic backup --quiet --retry-lock 5m --host "$host" --tag $tag --exclude last-backup --exclude .export /etc/hubex
    # restic checks the hash of all that it reads.
    restic dump --quiet --retry-lock 5m --no-cache --host "$host" latest /etc/hubex >/dev/null
    ! $is_complete || touch last-backup
}

prune_once_a_day() {
    backups_today=$(restic --no-lock snapshots --json --host "$host" | grep -o "\"time\":\"$(date +%F)" | wc -l)
    [ "$backups_today" = 1 ] || return 0
    # A storage that only appends refuses this. The backup has succeeded all the same.
    restic forget --quiet --retry-lock 5m --keep-within 2d --keep-daily 30 --keep-monthly 12 --prune ||
        echo "Old backups were not removed."
}

save
if $is_complete && [ "${HUBEX_BACKUP_PRUNES-}" = yes ]; then prune_once_a_day; fi
# systemd ignores a change of the books while this script runs, so this check comes last.
until [ "$(digest_of_books)" = "$saved_books" ]; do save; done
$is_complete
