#!/bin/sh
# Usage: build-image.sh DIRECTORY MIRROR
# Creates DIRECTORY/image: Debian 13 with its own kernel, logind, AppArmor and Docker, without Node.
set -eu
cd "$1"
mkdir image

system=linux-image-cloud-amd64,zstd,systemd-sysv,systemd-resolved,udev,dbus,libpam-systemd,apparmor
node=openssh-server,docker.io,docker-cli,libatomic1,nftables,iproute2,btrfs-progs,restic,keepalived
tests=busybox-static,curl,procps
mmdebstrap --variant=apt --include="$system,$node,$tests" --dpkgopt=force-unsafe-io trixie root "$2"

echo vm >root/etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 vm\n' >root/etc/hosts
echo '/dev/vda / ext4 defaults 0 0' >root/etc/fstab
# The addresses of QEMU's user network.
cat >root/etc/systemd/network/lan.network <<END
[Match]
Name=en*
[Network]
Address=10.0.2.15/24
Gateway=10.0.2.2
IPv6AcceptRA=no
END
chroot root systemctl --quiet enable systemd-networkd
chroot root systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer

chroot root useradd --create-home --uid 1000 --password '*' ann
ssh-keygen -q -t ed25519 -N '' -C skein-test -f image/key
for home in root home/ann; do
  install -D -m 644 image/key.pub "root/$home/.ssh/authorized_keys"
done

cp root/boot/vmlinuz-* image/kernel
cp root/boot/initrd.img-* image/initrd
mke2fs -q -t ext4 -d root image/disk.img 24G
