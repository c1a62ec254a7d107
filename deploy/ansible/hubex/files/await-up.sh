#!/bin/sh
# await-up.sh SECONDS TIMES UNIT…: waits until health says UP so many times in a row, while these units keep running.
# One look after a change is too few: health shows a reading that is some seconds old.
deadline=$(($(date +%s) + $1)) times=$2 good=0 before=
shift 2
while :; do
    health=$(hubex health 2>&1)
    now=$(for unit; do echo "$unit:" $(systemctl show --value --property ActiveState,MainPID "$unit"); done)
    if echo "$health" | grep -qx UP && ! printf %s "$now" | grep -qvw active && [ "$now" = "${before:-$now}" ]; then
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
