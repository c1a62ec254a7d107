#!/bin/sh
# Prints the version of Erlang that the node will run: the installed one, or else the one that apt would install. Fails if a link
# on it lets an impostor pass for the partner (docs/how-to/upgrade.md#security-updates).
set -eu
versions=$(LC_ALL=C apt-cache policy erlang-ssl | sed -n 's/^ *\(Installed\|Candidate\): \([0-9].*\)/\2/p')
version=$(echo "$versions" | head -n 1)
echo "${version:-none}"
case $version in
*+deb13*) first_mended=1:27.3.4.1+dfsg-1+deb13u4 ;; # Debian mends a release without raising its number
*) first_mended=1:27.3.4.18 ;;
esac
dpkg --compare-versions "$version" ge $first_mended
