# `. commands.sh systemd`, `compose` or `kubernetes`, in bash or zsh: from then on the commands of docs/alerts.md and
# docs/how-to/ work in this shell. docs/how-to/respond-to-an-alert.md#commands lists them.
#
# A PART is router, watch, ihm, broker, prometheus, alertmanager, lists or backup; on machines also sandbox.
# Kubernetes: read this file in the site's folder. The namespace is that of kubectl's context, and the broker is broker-0, or the
# pod that BROKER names.
# Compose: set COMPOSE_FILE as for `docker compose`.

case ${1-} in
systemd)
    export HUBEX_CONFIG=${HUBEX_CONFIG:-/etc/hubex/hubex.toml}
    _unit() {
        case $1 in
        router) echo hubex ;;
        watch) echo hubex-watch ;;
        ihm) echo hubex-ihm ;;
        sandbox) echo hubex-sandbox ;;
        backup) echo hubex-backup ;;
        broker) echo rabbitmq-server ;;
        alertmanager) echo prometheus-alertmanager ;;
        lists) echo hubex-revocation-lists ;;
        *) echo "$1" ;;
        esac
    }
    on() { shift && "$@"; }
    state() { systemctl status --no-pager "$(_unit "$1")"; }
    # A unit that has failed too often refuses to start: Debian's broker after five starts in ten minutes, as on a full disk.
    _forget_failures() { systemctl reset-failed "$(_unit "$1")" 2>/dev/null || true; }
    start() { _forget_failures "$1" && systemctl start "$(_unit "$1")"; }
    stop() { systemctl stop "$(_unit "$1")"; }
    restart() { _forget_failures "$1" && systemctl restart "$(_unit "$1")"; }
    logs() {
        # The journal has standard error; these two write their logs to files.
        case $1 in
        router) tail -n 100000 /var/log/hubex/hub.log ;;
        broker) tail -q -n 100000 /var/log/rabbitmq/rabbit@*.log ;;
        esac
        journalctl -u "$(_unit "$1")" -o cat -n 200 --no-pager
    }
    ;;
compose)
    _service() { case $1 in watch | lists) echo administration ;; ihm) echo test-interface ;; *) echo "$1" ;; esac; }
    on() { docker compose exec -T "$(_service "$1")" "${@:2}"; }
    _lacks() { [ "$1" = backup ] && echo "Compose is for an evaluation, and makes no backup."; }
    state() { _lacks "$1" || docker compose ps --all "$(_service "$1")"; }
    # Compose has an authority of its own, and no list to fetch.
    start() { if [ "$1" = lists ]; then hubex pki renew --lists; else docker compose start "$(_service "$1")"; fi; }
    stop() { docker compose stop "$(_service "$1")"; }
    restart() { docker compose restart "$(_service "$1")"; }
    logs() { _lacks "$1" || docker compose logs --no-log-prefix --tail 100000 "$(_service "$1")"; }
    hubex() { on watch env HUBEX_OPERATOR="$(id -un)" hubex "$@"; }
    ;;
kubernetes)
    _name() { case $1 in ihm) echo pages ;; *) echo "$1" ;; esac; }
    # The part's pods, the newest last. Not those that are ending: on a dead machine they stay for ever.
    _pods() {
        case $1 in
        broker) echo "${BROKER:-broker-0}" ;;
        prometheus | alertmanager) echo monitoring-0 ;;
        *) kubectl get pods --selector "app.kubernetes.io/name=$(_name "$1")" --field-selector status.phase=Running \
            --sort-by .metadata.creationTimestamp \
            --template '{{range .items}}{{if not .metadata.deletionTimestamp}}{{println .metadata.name}}{{end}}{{end}}' ;;
        esac
    }
    _container() { case $1 in broker) echo rabbitmq ;; prometheus | alertmanager) echo "$1" ;; *) echo hubex ;; esac; }
    on() { kubectl exec -i "$(_pods "$1" | tail -n 1)" -c "$(_container "$1")" -- "${@:2}"; }
    state() { kubectl get pods -o wide && kubectl get events --field-selector type=Warning | tail; }
    start() {
        case $1 in
        router) kubectl scale deployment/router --replicas=2 ;;
        lists) kubectl create job "revocation-lists-$(date +%s)" --from cronjob/revocation-lists ;;
        backup) _publish_pilot && kubectl create job "backup-$(date +%s)" --from cronjob/backup ;;
        *) state "$1" ;; # Kubernetes starts it by itself
        esac
    }
    stop() { [ "$1" = router ] && kubectl scale deployment/router --replicas=0; }
    restart() {
        case $1 in
        broker | prometheus | alertmanager) kubectl delete pod "$(_pods "$1")" ;;
        watch) kubectl rollout restart statefulset/watch ;;
        *) kubectl rollout restart "deployment/$(_name "$1")" ;;
        esac
    }
    # A pod that has not started has no log. Its error is printed, and must not hide the logs of the other runs.
    _job_logs() { kubectl logs --selector "app.kubernetes.io/name=$1" "${@:2}" --ignore-errors --timestamps --tail 20 | sort; }
    logs() {
        case $1 in
        lists) _job_logs revocation-lists ;;
        backup) _job_logs backup --container hubex ;;
        *) _pods "$1" | xargs -I POD kubectl logs POD -c "$(_container "$1")" --tail 100000 ;;
        esac
    }
    _as_operator() { on "$1" env HUBEX_OPERATOR="$(kubectl auth whoami --output 'jsonpath={.status.userInfo.username}')" "${@:2}"; }
    _pilot=$PWD/pilot/tls
    # Give the nodes a pilot's revocation lists, and the backup its authority. The backup needs no key of a client.
    _publish_pilot() {
        [ -e "$_pilot/books.json" ] || return 0
        kubectl create configmap revocation-lists --from-file "$_pilot/crl" --dry-run=client --output yaml | kubectl apply -f - >&2 &&
            tar -czf - -C "$_pilot" books.json ca crl |
            kubectl create secret generic pilot-authority --from-file authority.tar.gz=/dev/stdin --dry-run=client --output yaml |
            kubectl apply --server-side -f - >&2
    }
    # A pilot's authority is in the site's folder. It goes to the pod for one command, because `revoke` also needs the broker.
    _pki() {
        local folder=/var/lib/hubex/pilot/tls code=0
        tar -cf - -C "$_pilot" . | on administration sh -c "rm -rf $folder && mkdir -p $folder && tar -xf - -C $folder" || return
        _as_operator administration hubex "$@" --folder pilot/tls </dev/null || code=$?
        on administration tar -cf - -C $folder . </dev/null >"$_pilot/.changed.tar" &&
            tar -xf "$_pilot/.changed.tar" -C "$_pilot" --no-same-owner &&
            rm "$_pilot/.changed.tar" && on administration rm -r $folder </dev/null && _publish_pilot && return $code
    }
    _hubex() {
        case ${1-}:${2-} in
        ihm:*) _as_operator ihm hubex "$@" ;; # the invitations are on the pages' volume
        pki:issue | pki:renew | pki:revoke | pki:list)
            if [ -e "$_pilot/books.json" ]; then _pki "$@"; else _as_operator administration hubex "$@"; fi
            ;;
        *) _as_operator administration hubex "$@" ;;
        esac
    }
    # A site that comes back without a block lets the client in. A command that fails may have blocked too.
    hubex() {
        local code=0
        _hubex "$@" || code=$?
        case ${1-}:${2-} in
        clients:block | pki:revoke)
            if kubectl get cronjob/backup >/dev/null 2>&1; then start backup >&2 || echo "no backup was started: start backup" >&2; fi
            ;;
        esac
        return $code
    }
    ;;
*)
    echo 'say where the hub runs: . commands.sh systemd|compose|kubernetes' >&2
    return 2
    ;;
esac

if [ "$1" != systemd ]; then
    rabbitmqctl() { on broker rabbitmqctl "$@" </dev/null; }
    rabbitmq-diagnostics() { on broker rabbitmq-diagnostics "$@" </dev/null; }
    rabbitmq-plugins() { on broker rabbitmq-plugins "$@" </dev/null; }
    rabbitmq-queues() { on broker rabbitmq-queues "$@" </dev/null; }
    rabbitmq-streams() { on broker rabbitmq-streams "$@" </dev/null; }
    rabbitmq-upgrade() { on broker rabbitmq-upgrade "$@" </dev/null; }
fi

# The image has no curl. No proxy of the environment is asked.
metrics() {
    on "$1" python3 -P -c 'import os, sys, tomllib, urllib.request as r
section, port = {"router": ("http", 9419), "watch": ("watch", 9439)}[sys.argv[1]]
file = os.environ.get("HUBEX_CONFIG", "")
settings = tomllib.load(open(file, "rb")) if os.path.isfile(file) else {}
host = settings.get(section, {}).get("host", "127.0.0.1")
host = f"[{host}]" if ":" in host else host
print(r.build_opener(r.ProxyHandler({})).open(f"http://{host}:{port}/metrics").read().decode())' "$1"
}
