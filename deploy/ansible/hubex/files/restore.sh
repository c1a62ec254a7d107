#!/bin/sh
# restore.sh [FOLDER]: puts what /etc/hubex or FOLDER lacks back from the last backup (docs/how-to/back-up.md#what-a-restore-takes).
# On a machine, it runs as hubex-admin.
# It prints the times of what it has restored, or nothing if there is no backup. It fails if it cannot tell, or if a file is lacking.
set -eu
umask 077
cd "${1:-/etc/hubex}"
# With this variable, restic would list the backups of one host only.
unset RESTIC_HOST
fail() {
    echo "$*" >&2
    exit 1
}
# A machine that died may have left its lock.
read_backup() { restic --no-lock "$@"; }
# unpack ID FOLDER
unpack() {
    rm -rf "$2"
    read_backup restore --quiet "$1:/etc/hubex" --target "$2" </dev/null >&2
    # A folder that the backup could list but not enter comes back with that mode, and could not take its files.
    find "$2" -type d ! -perm -700 -exec chmod u+rwx {} \;
}
exists() { [ -e "$1" ] || [ -L "$1" ]; }

# backups_with TAG: prints "ID TIME" for each backup with this tag, the last one first. backup.sh gives them their numbers.
backups_with() {
    printf %s "$snapshots" | python3 -Ic '
import json, sys, time
from datetime import UTC, datetime

snapshots = {snapshot["id"]: snapshot for snapshot in json.load(sys.stdin)}

def date(snapshot):
    return datetime.fromisoformat(snapshot["time"]).astimezone(UTC)

def number(snapshot):
    for tag in snapshot.get("tags", []):
        if tag.startswith("number="):
            return int(tag.removeprefix("number="))
    # Without a number, the date counts. If that lies in the future, the backup comes right after its parent, which is
    # the one that its machine had made before.
    seconds = date(snapshot).timestamp()
    if seconds <= time.time():
        return seconds
    return numbers.get(snapshot["parent"], seconds) if "parent" in snapshot else 0

numbers = {}
for snapshot in sorted(snapshots.values(), key=date):
    numbers[snapshot["id"]] = number(snapshot)
for key in reversed(sorted(numbers, key=numbers.get)):
    if sys.argv[1] in snapshots[key].get("tags", []):
        print(key, format(date(snapshots[key]), "%F %T UTC"))
' "$1"
}

# lacking_in FOLDER: prints those of the paths on standard input that FOLDER lacks.
lacking_in() {
    while IFS= read -r path; do exists "$1/$path" || printf '%s\n' "$path"; done
}

# Takes what the last backup could not read from the earlier ones, whose "ID TIME" is on standard input. Prints what it has taken.
fill_gaps() {
    while read -r id taken_at; do
        lacking_in .restored <.restored/.contents >.restored/.gaps
        [ -s .restored/.gaps ] || break
        unpack "$id" .earlier
        while IFS= read -r gap; do
            exists ".earlier/$gap" || continue
            mv ".earlier/$gap" ".restored/$gap"
            printf ', and %s from that of %s' "${gap#./}" "$taken_at"
            # A folder may have gaps of its own.
            [ ! -e .earlier/.contents ] || grep -F "$gap/" .earlier/.contents >>.restored/.contents || true
        done <.restored/.gaps
    done
}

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
snapshots=$(read_backup snapshots --json) || status=$?
# Exit code 10 means that there is no repository yet.
[ $status = 0 ] || [ $status = 10 ] || exit $status
if [ $status = 10 ] || [ -z "$(read_backup list snapshots || echo unknown)" ]; then
    echo "There is no backup in this repository." >&2
    exit 0
fi

# Only one machine has a pilot's authority, but any of them may have the newest directory.
with_keys=$(backups_with authority)
[ -n "$with_keys" ] || with_keys=$(backups_with machine)
with_directory=$(backups_with directory)
[ -n "$with_keys" ] && [ -n "$with_directory" ] || fail "No backup in this repository has the keys and the directory of a hub."
keys=$(echo "$with_keys" | sed -n 1p)
directory=$(echo "$with_directory" | sed -n 1p)

trap 'rm -rf .restored .earlier' EXIT
unpack "${keys%% *}" .restored
read_backup dump "${directory%% *}" /etc/hubex/directory-backup.toml >.restored/clients.toml
# The history comes with the directory. A backup that lacks it is of a hub that had none.
saved=$(read_backup ls "${directory%% *}" /etc/hubex)
if echo "$saved" | grep -qx /etc/hubex/history-backup.jsonl; then
    read_backup dump "${directory%% *}" /etc/hubex/history-backup.jsonl >.restored/history-restored.jsonl
fi
filled=
if [ -e .restored/.contents ]; then
    filled=$(echo "$with_keys" | sed 1d | fill_gaps)
    lost=$(lacking_in .restored <.restored/.contents | lacking_in .)
    [ -z "$lost" ] || fail "Nothing was restored, because no backup could read these files. Put them into $PWD, and try again.
An empty file will do for one that the hub does not need.
$lost"
    rm -f .restored/.contents .restored/.gaps
fi

# The playbook takes these two files as proof of the others, so they come last.
mkdir .restored/.last
for file in admin.password tls/books.json; do
    [ ! -e .restored/$file ] || mv .restored/$file .restored/.last
done
move_missing .restored
[ ! -e .restored/.last/books.json ] || mv .restored/.last/books.json tls/
[ -e admin.password ] || mv .restored/.last/admin.password .
echo "restored the keys from the backup of ${keys#* }$filled, and the directory's file from that of ${directory#* }"
