#!/bin/bash
# PID 1 of a test host: test-host-init.sh NAME DIRECTORY ENGINE_COMMAND...
# Runs in fresh mount, uts and pid namespaces; its mounts are private to this host.
set -eu
name=$1 dir=$2
shift 2
hostname "$name"
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
if [ -e "$dir/disk.img" ]; then
  mkdir -p "$dir/disk"
  mount -o loop,noinit_itable "$dir/disk.img" "$dir/disk"
  for folder in docker skein; do
    mkdir -p "$dir/disk/$folder"
    mount --bind "$dir/disk/$folder" "$dir/$folder"
  done
fi
if [ -e "$dir/engine.img" ]; then
  mount -o loop,noinit_itable "$dir/engine.img" "$dir/docker"
fi
mkdir -p /var/lib/skein
mount --bind "$dir/skein" /var/lib/skein
# Must precede the engine's start, because the engine caches this file.
mount --bind "$dir/etc/resolv.conf" /etc/resolv.conf
"$@" >>"$dir/dockerd.log" 2>&1 &
# Reaps orphaned processes until the host is killed.
while :; do wait -n || sleep 0.2; done
