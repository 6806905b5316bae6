#!/bin/sh
set -e
mount -t proc proc /proc
mount -t devtmpfs dev /dev
modprobe -a $(cat /etc/modules)
mount -t ext4 /dev/vda /data

# The fixed addresses of QEMU's user-mode network.
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0
ip route add default via 10.0.2.2

echo "guest booted" | tee -a /data/index.html
