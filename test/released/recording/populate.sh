# What a user of the release does. record.ts runs it on the first host, in a copy of this folder.

# The CLI, Helm and kubectl keep files in the home directory.
export HOME=/run/home KUBECONFIG=/run/kubeconfig
mkdir $HOME

musl-gcc -static -Os -s -o files files.c
for tag in 1 2; do
  tar -c files | docker import --change 'CMD ["/files"]' --change "ENV TAG=$tag" - skein-test/files:$tag
done
docker save --output image.tar skein-test/files:1 skein-test/files:2

echo 1234 >pin
echo "RESTIC_PASSWORD=the password of a test" >restic.env
echo "the passphrase of a test" >passphrase
mkdir volume-backups cluster-backups before

# The other node will remember a later generation of this disk.
cp /var/lib/skein/generations.json before/older-generations.json

# A pool whose first backup, snapshot and live data all differ.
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
git -C repository commit --message "Add the shop, the site and the wiki"
for key in host_key ssh_key; do ssh-keygen -q -t ed25519 -N "" -C "" -f $key; done
echo "[10.98.0.1]:2222 $(cat host_key.pub)" >known_hosts
mkdir /run/sshd
/usr/sbin/sshd -f /run/shared/sshd_config
skein route class set internal --allow 10.98.0.254
for name in shop site wiki; do
  skein source add $name ssh://root@10.98.0.1:2222/run/shared/repository --path $name \
    --ssh-key ssh_key --known-hosts known_hosts --self-heal
done

# The chart's release gets a second revision, and two routes lose the user bob.
echo "edition: second" >repository/shop/values.yaml
sed -i /bob:/d repository/site/compose.yaml repository/wiki/wiki.yaml
git -C repository commit --all --message "Change the shop's values, and remove bob"
for name in shop site wiki; do skein source sync $name; done

# He stays out although the last commit has him again.
git -C repository restore --source=HEAD~ site wiki
git -C repository commit --all --message "Return to the earlier files"
for name in shop site wiki; do skein source sync $name; done

# A restricted route, and the log of a container that is gone.
skein up -f office.yaml -n office
skein exec office/desk /files write /proc/1/fd/1 "from the removed container"
skein restart office/desk

# A second run of the pre_start job would overwrite the schema.
skein up -f till.yaml -n till
skein exec till/db /files write /sales/schema "edited after the migration"
skein exec till/db /files write /sales/row "in the first dump"

# Three releases, of which the second fails.
EDITION=1 skein up -f press.yaml -n press
EDITION=2 COMMAND="/files read /missing" MONITOR=1m skein up -f press.yaml -n press && exit 1
EDITION=3 skein up -f press.yaml -n press

for name in updated restored; do
  skein up -f database.yaml -n $name
  skein exec $name/db /files write /data/db/row "in the backup"
done

skein node settings set --trusted-proxy 10.98.0.2
skein node address set 10.98.0.100
skein owner reserve port 9100
skein source key >before/age-recipient
skein policy set careful --mode warn --deny-privileged
skein notify add pager http://10.98.0.254:9/

skein secret set cluster-backup restic.env

# Everything above was sealed with the first cluster key.
skein node rotate-key --yes

# A token pins the CA, so it is created after the rotation. No token lasts longer than a year.
skein token create --role deploy --name previews --namespace-prefix pr- --ttl 365d >previews.token

skein token trust set jobs --issuer http://127.0.0.1:8090 --claim repository_id=74 \
  --role deploy -n press --ttl 30m

# Two ports stay private because of a route that is gone.
(umask 077 && skein kubeconfig >$KUBECONFIG)
skein up -f gate.yaml
kubectl delete ingress gate --namespace gate

# The namespace attic remains only in the cluster's backup.
skein up -f attic.yaml -n attic
skein exec attic/box /files write /things/row "in the cluster's backup"
skein backup --to /run/shared/cluster-backups --secret cluster-backup --cron @yearly \
  --keep forever --data
skein down --volumes --yes --namespace attic
skein exec till/db /files write /sales/row "in the second dump"
skein backup --now
skein exec till/db /files write /sales/row "live"
date --utc +%FT%T.%3NZ >before/time-before-update

# The new image never listens. The restore point of an update that has failed does not expire.
skein exec updated/db /files write /data/db/row "in the restore point"
VERSION=2 COMMAND=/files skein up -f database.yaml -n updated >before/update.txt 2>&1 && exit 1
grep 'skein volume restore updated_data' before/update.txt
skein exec updated/db /files write /data/db/row "converted"

# The command is killed when the files are replaced, and the database starts.
skein exec restored/db /files write /data/db/row "before the restore"
skein volume restore restored_data --from backup --replace >/run/restore.txt 2>&1 &
timeout 300 sh -c 'until grep -q "db: " /run/restore.txt; do sleep 0.01; done'
kill -KILL $!
skein start restored/client 2>&1 | grep 'has not finished'
timeout 300 sh -c 'until skein exec restored/db /files read /data/db/row; do sleep 1; done'

skein backup backup.json --passphrase-file passphrase

skein volume ls | grep 'ledger_rows *protected.*standby'
skein volume snapshots ledger_rows --json >before/snapshots.json
skein ls --json >before/services.json
skein ps --json >before/tasks.json
skein source ls --json >before/sources.json
skein policy ls --json >before/policies.json
skein notify ls --json >before/receivers.json
skein node rotate-key --status --json >before/key-rotation.json
skein node address show --json >before/address.json
skein backup --status --json >before/backup.json
skein logs office/desk --previous --json >before/logs.json
skein volume snapshots till_sales --json >before/dumps.json
skein job runs till/db-pre-start-1 --json >before/runs.json
skein node settings show --json >before/settings.json
skein token ls --json >before/tokens.json
skein status --json >before/status.json
skein history -n press --json >before/releases.json
skein token trust ls --json >before/trust-rules.json
helm history shop --namespace shop --output json >before/helm-history.json
kubectl get secrets --namespace shop --output json >before/shop-secrets.json
