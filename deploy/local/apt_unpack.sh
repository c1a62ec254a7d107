#!/bin/sh
# apt_unpack.sh FOLDER SCRATCH: unpacks apt's RabbitMQ and its Erlang into FOLDER. It needs no root, and changes nothing
# on the machine. apt checks the signatures and the hashes as it always does.
set -eu
folder=$1
cd "$2"

# Lists of our own, as the machine's may be old or missing. No status: what the machine has of Erlang is unpacked too.
mkdir -p lists/partial archives/partial
: >status
apt() {
    apt-get -q -o "Dir::State::Lists=$PWD/lists" -o "Dir::State::status=$PWD/status" -o "Dir::Cache=$PWD" \
        -o Acquire::Languages=none -o Acquire::Retries=1 -o Acquire::http::Timeout=15 "$@"
}
# One source that fails must not stop the others.
apt update || true
apt install --simulate --no-install-recommends rabbitmq-server >plan
apt download $(awk '$1 == "Inst" && $2 ~ /^(erlang-|rabbitmq-server$)/ { print $2 }' plan)

mkdir "$folder"
for package in ./*.deb; do dpkg-deb -x "$package" "$folder"; done
# Debian's erl has its own place written into it.
erlang=$folder/usr/lib/erlang
sed -i "s|ROOTDIR=/usr/lib/erlang|ROOTDIR='$erlang'|" "$erlang/bin/erl" "$erlang"/erts-*/bin/erl
# This fails where the machine lacks a library that Erlang needs.
"$erlang/bin/erl" -noshell -eval 'crypto:info_lib(), halt().' >&2
