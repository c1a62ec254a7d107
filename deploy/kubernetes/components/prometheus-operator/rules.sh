#!/bin/sh
# rules.sh URL >rules.yaml: print the rules of deploy/prometheus as objects of the operator, since kustomize cannot put a file into
# one. URL: where your team reads docs/alerts.md. Run it again with each release.
set -eu
runbooks=$(printf %s "${1:?where is docs/alerts.md read?}" | sed 's/[&|\]/\\&/g')
cd "$(dirname "$0")"
for file in ../../../prometheus/recording.yml ../../../prometheus/alerts/*.yml; do
    name=$(basename "$file" .yml)
    # These are about Prometheus and Alertmanager themselves, which the platform watches.
    [ "$name" != monitoring ] || continue
    printf -- '---\napiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata: {name: hubex-%s}\nspec:\n' "$name"
    sed -e 's/^/  /' -e "s|{{ \$externalLabels.runbooks }}|$runbooks|" "$file"
done
