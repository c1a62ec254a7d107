#!/bin/bash
# docker.sh ARCHIVE…: start a Docker engine in the box, with these images. Not beside pods: it drops what the box forwards.
. "$(dirname "$0")/env.sh"
set -e
echo '{}' >"$STATE/docker.json"
daemon docker dockerd --config-file "$STATE/docker.json" --add-runtime "box=$RIG/bin/runc-docker" --default-runtime box
until docker info >/dev/null 2>&1; do sleep 1; done
for archive; do docker load --quiet --input "$archive"; done
