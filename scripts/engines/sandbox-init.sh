#!/bin/bash
# PID 1 of an engine's sandbox: sandbox-init.sh HOST_NETWORK_FILE ENGINE_COMMAND...
# Starts in fresh PID and mount namespaces, and moves into a fresh network namespace.
set -eu

if [ "$1" != --in-own-network ]; then
  host_network=$1
  shift
  mount -t proc proc /proc
  # With systemd-resolved this file is below /run, and downloads need it.
  resolv_conf=$(readlink -m /etc/resolv.conf)
  resolvers=$(cat "$resolv_conf" 2>/dev/null || true)
  mount -t tmpfs tmpfs /run
  if [[ $resolv_conf == /run/* ]]; then
    mkdir -p "$(dirname "$resolv_conf")"
    echo "$resolvers" >"$resolv_conf"
  fi
  touch "$host_network"
  mount --bind /proc/self/ns/net "$host_network"
  exec unshare --net "$0" --in-own-network "$@"
fi
shift

# eth0 leads nowhere, but gives daemons an address to advertise.
ip link set lo up
ip link add eth0 up type veth peer name uplink
ip link set uplink up
ip address add 10.97.0.1/24 dev eth0

# This shell stays, to reap orphans and as the process to enter: the main thread of an engine may
# move into a container's network namespace.
env --default-signal "$@" &
wait $!
