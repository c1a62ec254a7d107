#!/bin/bash
# Start Traefik as the cluster's Ingress controller, on port 443 of the box. It runs beside the cluster, not in a pod.
. "$(dirname "$0")/env.sh"
set -e
kubectl apply -f - <<.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: traefik}
spec: {controller: traefik.io/ingress-controller}
.
daemon traefik "$CACHE/traefik/bin/traefik" --providers.kubernetesingress --global.checknewversion=false \
    --entrypoints.websecure.address=127.0.0.1:443 --entrypoints.websecure.http.tls
