# What a user of the release does. record.ts runs it on the first host, in a copy of this folder.

musl-gcc -static -Os -s -o files files.c
tar -c files | docker import --change 'CMD ["/files"]' - skein-test/files:1
docker save --output image.tar skein-test/files:1

echo 1234 >pin
echo "RESTIC_PASSWORD=the password of a test" >restic.env
echo "the passphrase of a test" >passphrase
mkdir volume-backups cluster-backups before

# A pool whose backup, snapshot and live data all differ.
skein up -f ledger.yaml
skein exec ledger/db /files write /rows/row "in the backup"
skein volume backup ledger_rows
skein exec ledger/db /files write /rows/row "in the snapshot"
skein volume snapshot ledger_rows --json >before/snapshot.json
skein exec ledger/db /files write /rows/row "live"

skein up -f notes.yaml
skein exec notes/notes /files write /data/row "in the claim"

git -C repository init --template= --initial-branch=main
git -C repository config user.name test
git -C repository config user.email test@example.com
git -C repository add --all
git -C repository commit --message "Add the site and the wiki"
for key in host_key ssh_key; do ssh-keygen -q -t ed25519 -N "" -C "" -f $key; done
echo "[10.98.0.1]:2222 $(cat host_key.pub)" >known_hosts
mkdir /run/sshd
/usr/sbin/sshd -f /run/shared/sshd_config
for name in site wiki; do
  skein source add $name ssh://root@10.98.0.1:2222/run/shared/repository --path $name \
    --ssh-key ssh_key --known-hosts known_hosts --self-heal
done

skein source key >before/age-recipient
skein policy set careful --mode warn --deny-privileged
skein notify add pager http://10.98.0.254:9/

skein secret set cluster-backup restic.env
skein backup --to /run/shared/cluster-backups --secret cluster-backup --cron @yearly
skein backup backup.json --passphrase-file passphrase

skein volume ls | grep 'ledger_rows *protected.*standby'
skein volume snapshots ledger_rows --json >before/snapshots.json
skein ls --json >before/services.json
skein ps --json >before/tasks.json
skein source ls --json >before/sources.json
skein policy ls --json >before/policies.json
skein notify ls --json >before/receivers.json
