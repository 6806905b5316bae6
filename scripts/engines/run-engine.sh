#!/bin/bash
# Runs an engine at /run/docker.sock: run-engine.sh dockerd|podman DIRECTORY [UNPACKED]
# The caller provides mount and network namespaces, a private /run and DIRECTORY/etc/daemon.json.
set -eu
program=$1 dir=$2 unpacked=${3-}

bind() {
  mkdir -p "$1" "$2"
  mount --bind "$1" "$2"
}

# An unpacked engine needs its own libraries, down to libc, so it is mounted over all of /usr.
if [ -n "$unpacked" ] && [ ! -e /run/usr ]; then
  mkdir -p /run/usr/upper /run/usr/work
  mount -t overlay overlay /usr \
    -o "lowerdir=$unpacked/usr:/usr,upperdir=/run/usr/upper,workdir=/run/usr/work"
fi
ulimit -n 65536 2>/dev/null || true

if [ "$program" = dockerd ]; then
  bind "$dir/etc" /etc/docker
  if grep -q userns-remap /etc/docker/daemon.json; then
    echo daemon:100000:65536 >/run/subid
    for file in /etc/subuid /etc/subgid; do mount --bind /run/subid "$file"; done
  fi
  exec dockerd
fi

bind "$dir/etc" /etc/containers
bind "$dir/podman" /var/lib/containers
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >/etc/containers/policy.json
# Docker trusts registries on loopback by default.
cat >/etc/containers/registries.conf <<TOML
[[registry]]
location = "127.0.0.1"
insecure = true
TOML
# The defaults assume systemd, cgroup v2, a /dev/shm of its own and the right to raise limits.
cat >/etc/containers/containers.conf <<TOML
[containers]
log_driver = "k8s-file"
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
exit_command_delay = 20
lock_type = "file"
runtime = "runc"
TOML
echo $$ >/run/docker.pid
exec podman system service --time=0 unix:///run/docker.sock
