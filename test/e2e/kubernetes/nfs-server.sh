#!/bin/sh
# The kernel's NFS server, until stdin ends: nfs-server.sh DIRECTORY
# Runs in fresh mount and pid namespaces, so it neither reads nor changes the host's exports.
set -eu
root=$1
chmod 755 "$root"
install -d -m 777 "$root/nfs" "$root/squashed"
for path in /run /var/lib/nfs; do mount -t tmpfs tmpfs $path; done
mkdir /run/rpcbind /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
printf '[exports]\nrootdir=%s\n' "$root" >/run/nfs.conf
mount --bind /run/nfs.conf /etc/nfs.conf
mount -t nfsd nfsd /proc/fs/nfsd
rpcbind
# Version 4 applies the options of an export only at a mount point.
for path in "$root/nfs" "$root/squashed"; do mount --bind "$path" "$path"; done
exportfs -i -o ro,no_subtree_check,fsid=0 '*:/'
exportfs -i -o rw,no_subtree_check,fsid=1,no_root_squash '*:/nfs'
exportfs -i -o rw,no_subtree_check,fsid=2,root_squash '*:/squashed'
rpc.mountd
rpc.nfsd --grace-time 10 --lease-time 10 2
echo ready
cat
rpc.nfsd 0
