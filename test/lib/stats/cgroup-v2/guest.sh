#!/bin/sh -e
# Runs in the VM of record.sh. Prints the VM's versions, container snapshots and engine events.
driver=$1

engine() {
  path=$1
  shift
  curl -sSfg --unix-socket /run/docker.sock "$@" "http://localhost/$path"
}

# start NAME COMMAND [NANO_CPUS]
start() {
  id=$(engine "containers/create?name=$1" --json '{"Image": "box", "Cmd": ["sh", "-c", "'"$2"'"],
    "Labels": {"skein.task": "t1"}, "NetworkDisabled": true,
    "HostConfig": {"Memory": 16777216, "MemorySwap": 16777216, "NanoCpus": '"${3:-0}"'}}' | jq -r .Id)
  engine "containers/$id/start" -XPOST
}

signal() { engine "containers/$id/kill?signal=$1" -XPOST; }

snapshot() {
  engine "containers/$id/json" > /inspection
  pid=$(jq .State.Pid /inspection)
  group=$(find /sys/fs/cgroup -maxdepth 2 -name "*$id*")
  set --
  for file in "/proc/$pid/cgroup" "$group/memory.events" "$group/cpu.stat"; do
    [ ! -e "$file" ] || set -- "$@" --rawfile "$file" "$file"
  done
  jq -cM "$@" '{name: .Name[1:], atMs: (now * 1000 | floor), files: $ARGS.named,
    inspection: {Id, Name, State, Config, Mounts,
      NetworkSettings: (.NetworkSettings | {Networks, Ports}),
      HostConfig: (.HostConfig | {NetworkMode, Runtime, Memory, NanoCpus})}}' /inspection
}

end() {
  signal "$1"
  engine "containers/$id/wait" -XPOST >&2
  snapshot
}

printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' > /etc/containerd/config.toml
containerd >&2 &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
dockerd --host unix:///run/docker.sock --bridge none --iptables=false --storage-driver vfs \
  --exec-opt "native.cgroupdriver=$driver" >&2 &
until [ -S /run/docker.sock ]; do sleep 1; done
engine info | jq -cM --arg mountinfo "$(grep cgroup /proc/self/mountinfo)" \
  '{machine: {ServerVersion, KernelVersion, CgroupDriver, CgroupVersion, $mountinfo}}'
tar -C /usr -c bin/busybox | (mkdir /box && tar -C /box -x)
for tool in sh sleep tail; do ln -s busybox /box/bin/$tool; done
tar -C /box -c . | engine "images/create?fromSrc=-&repo=box" -XPOST -T- >&2

start hog "trap 'exec tail /dev/zero' USR1; sleep 600 & wait"
snapshot
end USR1

start parent "trap 'for i in 1 2 3; do tail /dev/zero; done; > /done' USR1; sleep 600 & wait; wait"
snapshot
signal USR1
until [ -e "/proc/$pid/root/done" ]; do sleep 1; done
snapshot
sleep 8
end KILL

start busy "while :; do :; done" 250000000
snapshot
sleep 10
snapshot
end KILL

engine "events?since=1&until=$(($(date +%s) + 1))" |
  jq -cM 'select(.Action == "oom" or .Action == "die") |
    {name: .Actor.Attributes.name, atMs: (.timeNano / 1e6 | floor), event: .}'
echo "all recorded" >&2
