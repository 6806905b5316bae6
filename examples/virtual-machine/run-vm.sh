#!/bin/sh
# Runs the guest with its serial console on standard output, and shuts it down on SIGTERM.
set -eu

disk=/var/lib/vm/disk.img
if [ ! -e $disk ]; then
  truncate -s 64M $disk.new
  mkfs.ext4 -q -F $disk.new
  mv $disk.new $disk
fi

# QEMU reads monitor commands from $monitor.in, and writes its replies to $monitor.out.
monitor=$(mktemp -d)/monitor
mkfifo "$monitor.in"
ln -s /dev/null "$monitor.out"
exec 3<> "$monitor.in"

# Presses the ACPI power button, repeatedly because a guest that is still booting ignores it.
shut_down() {
  while echo system_powerdown >&3; do sleep 2; done &
  wait $qemu
  exit $?
}
trap shut_down TERM INT

# QEMU uses the first accelerator that works. It exits if the guest panics or reboots.
qemu-system-x86_64 -accel kvm -accel tcg,tb-size=64 -cpu max -m 256M \
  -nodefaults -display none -no-reboot -serial stdio -monitor "pipe:$monitor" \
  -nic user,model=virtio-net-pci,hostfwd=tcp::8080-:80 \
  -drive file=$disk,format=raw,if=virtio \
  -kernel /vm/kernel -initrd /vm/initramfs -append "console=ttyS0 panic=-1" &
qemu=$!
wait $qemu
