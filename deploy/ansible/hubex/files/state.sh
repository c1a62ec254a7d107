#!/bin/sh
# state.sh UNIT PATH…: prints `stopped`; `stale` if its unit or one of these has changed since it started; or `current`.
set -eu
unit=$1
shift
show() { systemctl show --timestamp=us+utc --value --property "$1" "$unit"; }
systemctl is-active --quiet "$unit" || exec echo stopped
changed=$(find "$@" $(show FragmentPath) $(show DropInPaths) -newerct "$(show ExecMainStartTimestamp)")
if [ -n "$changed" ]; then echo stale; else echo current; fi
