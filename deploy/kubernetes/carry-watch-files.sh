#!/bin/sh
# After `kubectl apply`: gives each pod of the StatefulSet `watch` the file of 5.0.0's Deployment `watch`, and then deletes that
# Deployment (docs/how-to/upgrade.md#the-watches-files). Without the Deployment it does nothing. It may be interrupted and run again.
set -eu

old=$(kubectl get deployment watch --ignore-not-found --output name)
[ -n "$old" ] || exit 0
trap '[ $? = 0 ] || echo "The old watches keep their files. Mend what has failed, and run again: sh $0" >&2' EXIT
replicas=$(kubectl get statefulset watch --output 'jsonpath={.spec.replicas}')
[ "$replicas" -gt 0 ] || { echo "The StatefulSet watch has no replica." >&2 && exit 1; }
program=$(cat "$(dirname "$0")/base/watch_file.py")

# Prints the ready pod of the Deployment that has run longest, and so has the most traces.
oldest_pod() {
    kubectl get pods --selector app.kubernetes.io/name=watch,pod-template-hash --sort-by .metadata.creationTimestamp \
        --output 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{.metadata.deletionTimestamp}{"\n"}{end}' |
        sed -n 's/ True$//p' | head -n 1
}

# Prints `waits` while the init container of a new pod runs, `Completed` after it, and otherwise something else.
stage_of() {
    kubectl get pod "$1" --ignore-not-found --template '{{range .status.initContainerStatuses}}{{if eq .name "await-file"}}
        {{- if .state.running}}waits{{else if .state.terminated}}{{.state.terminated.reason}}{{end}}{{end}}{{end}}'
}

carry_to() {
    echo "Waiting for the pod $1. If this lasts, see: kubectl describe pod $1"
    while :; do
        stage=$(stage_of "$1")
        case $stage in
        Completed) echo "$1 has its file already." && return ;;
        waits) break ;;
        esac
        sleep 2
    done
    source=$(oldest_pod)
    [ -n "$source" ] || { echo "No pod of the Deployment watch is ready." >&2 && exit 1; }
    echo "Copying the file of $source to $1."
    # The pipe has the exit code of `receive`, which accepts only a whole copy.
    kubectl exec "$source" --container hubex -- python3 -P -c "$program" send </dev/null |
        kubectl exec --stdin "$1" --container await-file -- python3 -P /run/script/watch_file.py receive
}

carry_to watch-0
# From here on a new watch can send the notices. The last copy comes just before the deletion, so an interruption leaves a pod that
# waits, and `kubectl rollout status` does not end.
kubectl wait --for=condition=Ready pod/watch-0 --timeout=30m
number=1
while [ $number -lt "$replicas" ]; do
    carry_to watch-$number
    number=$((number + 1))
done
kubectl delete deployment watch
