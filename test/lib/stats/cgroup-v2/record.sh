#!/bin/sh -e
# Records DRIVER.jsonl: boots Debian 13 with its kernel, systemd and Docker in QEMU, without a
# network, and saves the output of guest.sh. Run as root on Debian, with qemu-system-x86:
#   test/lib/stats/cgroup-v2/record.sh SCRATCH_FOLDER systemd|cgroupfs
# runc itself sometimes exceeds a container's 16 MiB limit. If so, run it again.
here=$(dirname "$(realpath "$0")")
driver=${2:?name a cgroup driver of Docker}
cd "${1:?name a scratch folder}"

if [ ! -d root ]; then
  mkdir -p lists/partial archives/partial
  keys=/usr/share/keyrings/debian-archive-keyring.gpg
  echo "deb [signed-by=$keys] http://deb.debian.org/debian trixie main" > sources.list
  set -- -oDir::Etc::sourcelist="$PWD/sources.list" -oDir::Etc::sourceparts=- \
    -oDir::State::lists="$PWD/lists" -oDir::State::status=/dev/null -oDir::Cache="$PWD"
  apt-get "$@" -qq update
  apt-get "$@" -qq --download-only --no-install-recommends install base-files base-passwd \
    busybox-static curl dash docker.io jq linux-image-cloud-amd64 mount systemd
  for file in archives/base-files_*.deb archives/*.deb; do dpkg-deb --extract "$file" root; done
  chroot root /usr/bin/busybox --install -s /usr/bin
  chroot root systemd-sysusers
  tr -d - < /proc/sys/kernel/random/uuid > root/etc/machine-id
fi

if ! cmp -s "$here/guest.sh" root/guest.sh; then
  cp "$here/guest.sh" root/
  cat > root/etc/systemd/system/record@.service <<UNIT
[Unit]
DefaultDependencies=no
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
ExecStart=/bin/sh -ec "exec /guest.sh %i > /dev/ttyS1 2> /dev/ttyS0"
StandardOutput=null
UNIT
  mke2fs -qF -t ext4 -d root disk.img 2G
fi

qemu-system-x86_64 -m 1024 -display none -nic none -no-reboot \
  -serial file:console -serial file:printed -kernel root/boot/vmlinuz-* \
  -drive file=disk.img,format=raw,if=none,id=disk,snapshot=on -device nvme,drive=disk,serial=1 \
  -append "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=1 mitigations=off
    init=/usr/lib/systemd/systemd systemd.unit=record@$driver.service systemd.firstboot=off"
grep -q "all recorded" console || { tail console; exit 1; }
tr -d '\r' < printed > "$here/$driver.jsonl"
