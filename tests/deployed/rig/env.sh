# Sourced by all. CACHE has the programs and the images, STATE all that a box writes.
: "${CACHE:?}"
export CACHE RIG=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd) STATE=$CACHE/state
export KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache
tools=$CACHE/tools/usr
export PATH=$RIG/bin:$CACHE/k/bin:$CACHE/k2/bin:$CACHE/k3/bin:$CACHE/links:$tools/bin:$tools/sbin:$PATH:/usr/sbin
export XTABLES_LIBDIR=$tools/lib/x86_64-linux-gnu/xtables LD_LIBRARY_PATH=$tools/lib/x86_64-linux-gnu
export CONTAINERS_REGISTRIES_CONF=/dev/null DEBOOTSTRAP_DIR=$tools/share/debootstrap

# daemon LOG COMMAND…: start a program that lasts as long as the box.
daemon() { setsid "${@:2}" >"$STATE/log/$1" 2>&1 </dev/null & disown; }
