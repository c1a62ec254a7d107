#!/bin/sh
# await-up.sh [--rolling] SECONDS TIMES UNIT…: waits until health says UP so many times in a row, while these units keep running.
# One look after a change is too few: health shows a reading that is some seconds old.
#
# While the machines differ in release or settings, their routers may want different policies, and the broker can suit only
# some of them. --rolling accepts that one complaint (docs/how-to/upgrade.md#the-order-of-an-upgrade).
is_rolling=false
if [ "$1" = --rolling ]; then
    is_rolling=true
    shift
fi

wants_only_other_policies() {
    hubex health --json | python3 -I -c '
import json, re, sys
other_policy = re.compile(r"policy hub-\S+ is not as this hub.s configuration wants it: .hubex topology apply.")
reasons = "; ".join(part["why"] for part in json.load(sys.stdin)["parts"] if part["health"] != "UP")
sys.exit(not all(map(other_policy.fullmatch, reasons.split("; "))))'
}

is_healthy() {
    echo "$health" | grep -qx UP && return
    $is_rolling && echo "$health" | grep -qx DEGRADED && wants_only_other_policies
}

deadline=$(($(date +%s) + $1)) times=$2 good=0 before=
shift 2
while :; do
    health=$(hubex health 2>&1)
    now=$(for unit; do echo "$unit:" $(systemctl show --value --property ActiveState,MainPID "$unit"); done)
    if is_healthy && ! printf %s "$now" | grep -qvw active && [ "$now" = "${before:-$now}" ]; then
        good=$((good + 1))
        [ $good -lt "$times" ] || exit 0
    else
        good=0
        [ "$(date +%s)" -lt $deadline ] || break
    fi
    before=$now
    sleep 3
done
echo "The hub is not UP, so no further machine is changed (docs/how-to/upgrade.md#when-a-run-stops)."
echo "$health" | grep -v '^UP '
echo "$now"
exit 1
