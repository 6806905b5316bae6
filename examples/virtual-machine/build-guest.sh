#!/bin/sh
# Builds the guest: Debian's kernel, and an initramfs of guest/, BusyBox and a few drivers.
set -eu

version=$(ls /lib/modules)
ln -s "/boot/vmlinuz-$version" /vm/kernel

cd /vm/guest
mkdir bin data dev proc
cp /bin/busybox bin/
for tool in $(busybox --list); do [ -e "bin/$tool" ] || ln -s busybox "bin/$tool"; done
ln -s bin/busybox init

depmod "$version"
modprobe --set-version "$version" --show-depends --all $(cat etc/modules) |
  awk '$1 == "insmod" { print $2 }' | sort -u | xargs cp --parents -t . "/lib/modules/$version/modules.dep"

find . | busybox cpio -o -H newc > /vm/initramfs
