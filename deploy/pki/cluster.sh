#!/bin/sh
# cluster.sh >cluster.pem: prints the secret by which the broker's nodes know each other (docs/how-to/renew-a-certificate.md): a
# key, its certificate, and an authority whose own key is thrown away. They last ten years. Needs OpenSSL 3.
set -eu
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
certify() {
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1.key"
    name=$1
    shift
    # The date tells a renewed authority from the old one.
    openssl req -config /dev/null -x509 -days 3650 -subj "/CN=hubex $name $(date -u +%FT%T)" -key "$name.key" -out "$name.pem" "$@"
}
certify cluster -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign
certify nodes -CA cluster.pem -CAkey cluster.key -addext basicConstraints=critical,CA:FALSE \
    -addext keyUsage=critical,digitalSignature -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=DNS:nodes.invalid
cat nodes.key nodes.pem cluster.pem
