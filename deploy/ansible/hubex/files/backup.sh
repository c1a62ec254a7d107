#!/bin/sh
# backup.sh [--scheduled]: saves /etc/hubex, the directory in force and the history with restic (docs/how-to/back-up.md). Runs as hubex-admin.
#
# Without --scheduled, the run is the first set-up, which may make the repository. With HUBEX_BACKUP_PRUNES=yes, the first run of
# each day also removes old backups.
#
# A clock may be wrong, so the tag `number=N` gives the order of the backups, and not their date. A backup may fail to read a file,
# so it holds the list `.contents` of all that it should have. restore.sh reads both (docs/how-to/back-up.md#what-a-restore-takes).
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
    # A stamp without the file `repository` also proves an earlier backup.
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

# These are the files of hubex-backup.path. A command of the authority locks the folder tls, so no half-made change is read.
digest_of_watched() {
    [ ! -e tls/books.json ] || flock tls sha256sum tls/books.json
    [ ! -r clients.toml ] || sha256sum clients.toml
}

# Prints "NUMBER ID DAY HOST TAGS" for each backup, the last one first. A backup without a number has its date in seconds as one.
list_backups() {
    snapshots=$(restic --no-lock snapshots --json) || return
    printf %s "$snapshots" | python3 -Ic '
import json, sys
from datetime import datetime

rows = []
for snapshot in json.load(sys.stdin):
    tags = snapshot.get("tags", [])
    numbers = [tag.removeprefix("number=") for tag in tags if tag.startswith("number=")]
    number = int(numbers[0] if numbers else datetime.fromisoformat(snapshot["time"]).timestamp())
    rows.append((number, snapshot["id"], snapshot["time"][:10], snapshot.get("hostname"), ",".join(tags)))
for row in sorted(rows, reverse=True):
    print(*row)
'
}

# The number is above all others. It is also at least the time, so that it can be compared with a backup that has only a date.
next_number() {
    backups=$(list_backups) || return
    highest=${backups%% *}
    now=$(date +%s)
    echo $((${highest:-0} < now ? now : highest + 1))
}

# restic names what cannot be read, so this need not. A name with a line break would not fit into the list.
list_contents() { find . -name last-backup -o -name .export -o -path '*[[:cntrl:]]*' -o -type f,d,l -print 2>/dev/null || true; }

# Succeeds if each of these locks is of a process of this machine that has ended.
are_of_ended_processes() {
    for lock; do
        restic --no-lock cat lock "$lock" | python3 -Ic '
import json, os, socket, sys

lock = json.load(sys.stdin)
sys.exit(lock["hostname"] != socket.gethostname() or os.path.exists("/proc/%d" % lock["pid"]))
' || return
    done
}

IS_LOCKED=11
# locking COMMAND…: runs restic, and removes a lock in its way if its process has ended, as after an interrupted prune.
# `restic unlock` by itself goes by the clocks, which may be wrong. But a process that runs replaces its lock every 5 minutes.
locking() {
    locks=$(restic --no-lock list locks | sort)
    if [ -n "$locks" ] && are_of_ended_processes $locks; then restic unlock --quiet; fi
    began_seconds=$(cut -d. -f1 /proc/uptime)
    outcome=0
    restic "$@" --retry-lock 6m || outcome=$?
    waited_seconds=$(($(cut -d. -f1 /proc/uptime) - began_seconds))
    [ $outcome = $IS_LOCKED ] && [ $waited_seconds -ge 330 ] || return $outcome
    [ -z "$(restic --no-lock list locks | grep -vxF "$locks")" ] || return $outcome
    restic unlock --quiet
    restic "$@"
}

HAS_CHANGED=75
# take_snapshot TAGS: saves what can be read, and fails if that is not all. It ends with $HAS_CHANGED if a listed file has been
# deleted meanwhile, which a restore would take for one that could not be read.
take_snapshot() (
    exec 9<tls
    flock 9 || exit
    trap 'rm -f .contents' EXIT
    tags=$1
    list_contents >.contents || exit
    find . -type f -exec cat {} + >/dev/null 2>&1 || tags=$tags,partial
    locking backup --quiet --host "$host" --tag "$tags" --exclude last-backup --exclude .export /etc/hubex || exit
    [ -z "$(list_contents | grep -vxFf - .contents)" ] || exit $HAS_CHANGED
)

save() {
    # Before the export: a slow backup must not come after one that has a newer directory.
    number=$(next_number)
    saved_digest=$(digest_of_watched)
    # Keys and revocations are saved even while the broker is away. Only a complete backup counts for health.
    is_complete=true
    if hubex topology export >.export; then mv .export directory-backup.toml; else is_complete=false; fi

    tag=machine
    [ ! -e tls/books.json ] || tag=authority
    # A machine that is cut off still has an old export, which a restore must not take for the newest.
    ! $is_complete || tag=$tag,directory
    if $is_complete && hubex topology export --history >.export; then mv .export history-backup.jsonl; else is_complete=false; fi
    status=0
    take_snapshot "$tag,number=$number" || status=$?
    if [ $status = $HAS_CHANGED ]; then
        save
        return
    fi
    [ $status = 0 ] || exit $status
    # restic checks the hash of all that it reads.
    restic dump --quiet --retry-lock 5m --no-cache --host "$host" --tag "number=$number" latest /etc/hubex >/dev/null
    ! $is_complete || touch last-backup
}

is_first_of_its_day() {
    list_backups | awk -v host="$host" '$4 == host { day[++count] = $3 } END { exit day[1] == day[2] }'
}

# Prints the ids of the backups that are too old by their dates.
# Dates in the future use up --keep-daily and --keep-monthly. A clock that is ahead now defeats --keep-within-…. So both are given.
expired_backups() {
    restic forget --no-lock --dry-run --json --keep-within 2d \
        --keep-daily 30 --keep-within-daily 30d --keep-monthly 12 --keep-within-monthly 1y | python3 -Ic '
import json, sys

for group in json.load(sys.stdin):
    for snapshot in group["remove"] or []:
        print(snapshot["id"])
'
}

# Prints the ids of the backups that are too old, of machines that make no more. restic counts from each machine's own last backup.
# Today is the earliest date since this machine's backup before the last, so that one clock which is ahead removes nothing.
former_machines_backups() {
    list_backups | python3 -Ic '
import sys
from datetime import date

rows = [(id, date.fromisoformat(day), host) for _, id, day, host, *_ in map(str.split, sys.stdin)]
own = [place for place, (_, _, host) in enumerate(rows) if host == sys.argv[1]]
today = min(day for _, day, _ in rows[: own[:2][-1] + 1])
present = {host for _, day, host in rows if abs((today - day).days) <= 2}
periods = set()
for id, day, host in rows:
    age_days = (today - day).days
    period = host, day if age_days <= 30 else day.replace(day=1)
    if host not in present and age_days > 0 and (age_days > 366 or period in periods):
        print(id)
    periods.add(period)
' "$host"
}

# Prints the ids of what a restore may need, whatever its date: of each host and tag, the last backup and the last whole one.
needed_backups() {
    list_backups | awk '{
        is_whole = $5 !~ /partial/
        split($5, tags, ",")
        for (each in tags) {
            if (tags[each] !~ /^(authority|machine|directory)$/ || has_whole[$4, tags[each]]) continue
            if (is_whole || !has_any[$4, tags[each]]) print $2
            has_any[$4, tags[each]] = 1
            has_whole[$4, tags[each]] = is_whole
        }
    }'
}

prune() {
    expired=$(expired_backups && former_machines_backups) || return
    needed=$(needed_backups | grep .) || return
    unneeded=$(echo "$expired" | sort -u | grep -vxF "$needed") || true
    [ -z "$unneeded" ] || locking forget --quiet --prune $unneeded
}

save
if $is_complete && [ "${HUBEX_BACKUP_PRUNES-}" = yes ] && is_first_of_its_day; then
    # A storage that only appends refuses this. The backup has succeeded all the same.
    prune || echo "Old backups were not removed."
fi
# systemd ignores a change of those files while this script runs, so this check comes last.
until [ "$(digest_of_watched)" = "$saved_digest" ]; do save; done
$is_complete
