// Follows docs/how-to/backup-and-restore.md: three hosts are destroyed, and two others take over.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { requireKubeTool } from "../../../scripts/kubernetes/tools.ts";
import { skein as program } from "../../../scripts/run.ts";
import { isInstalled, sshdWithoutHome } from "../../../scripts/test-tools.ts";
import { s3Unavailable, startS3 } from "../../features/backups/servers.ts";
import { kubeClusterUnavailable } from "../kubernetes/cluster.ts";
import { collect, neighbour } from "../test-hosts.ts";
import { daemonFlags, numbers, StorageCluster, skip as storageUnavailable } from "./cluster.ts";
import { fromGuide, listFiles } from "./disaster-files.ts";

const missing = ["git", "/usr/sbin/sshd"].find((name) => !isInstalled(name));
const skip =
  storageUnavailable ||
  s3Unavailable ||
  kubeClusterUnavailable("helm") ||
  (missing !== undefined && `needs ${missing}`);

const restore = fromGuide("--secret-file cluster-backup.env\n");
const restoreNamespace = (name: string) =>
  fromGuide("skein restore --from URL --secret-file cluster-backup.env -n shop").replace(
    "shop",
    name,
  );
const scaleQueue = (replicas: number) =>
  `helm upgrade --install --create-namespace --wait queue ./chart --set replicas=${replicas}`;
const startGitServer = `mkdir -p /run/sshd; /usr/sbin/sshd -f $PWD/sshd_config -o ${sshdWithoutHome}`;

const readApplication = `
  skein exec shop/db psql -Atc 'select count(*) from commits'
  skein exec shop/db pg_amcheck
  skein exec shop/db cat /wal/file
  skein exec shop/lite sqlite3 /lite/db 'select count(*) from commits; pragma integrity_check'
  skein exec shop/web cat /run/secrets/token
  curl -fsS --noproxy '*' --cacert ca.pem --resolve shop.example.com:443:127.0.0.1 https://shop.example.com/built https://shop.example.com/synced/page`;
const readQueue = "for i in 0 1; do kubectl exec queue-$i -- cat /data/file; done";
const readCertificate =
  "openssl s_client -connect 127.0.0.1:443 -servername shop.example.com </dev/null | openssl x509";

t.test(
  "a destroyed cluster is rebuilt from the address and the secret",
  { skip, timeout: 1_200_000 },
  async (t) => {
    const cluster = await StorageCluster.start(t);
    const { hosts, directory } = cluster;
    const s3 = await startS3(t, {
      host: neighbour.address,
      wrapper: hosts.wrapperFor(neighbour.number),
    });
    const url = `${s3.address}/backups/cluster`;
    const secret = s3.secret.replace("RESTIC_PASSWORD=", "$&another-");
    const files = {
      ...listFiles(directory),
      "cluster-backup.env": secret,
      "wrong.env": s3.secret,
      "s3.pem": secret.split("CA_CERTIFICATE=")[1] ?? "",
    };
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), text);
    }
    const kubeTools = ["kubectl", "helm"].map(
      (name) =>
        `${name}() { HOME=$PWD ${requireKubeTool(name)} --kubeconfig kubeconfig -n queue "$@"; }`,
    );
    const inShell = (script: string) =>
      `cd ${directory}; skein() { ${program} "$@"; }; ${kubeTools.join("; ")}; ${script.replaceAll("URL", url)}`;
    const sh = (number: number, script: string) => cluster.sh(number, inShell(script));
    const attempt = async (number: number, script: string) => {
      const { status, stdout } = await hosts.execAsync(number, [
        "sh",
        "-ec",
        `exec 2>&1; ${inShell(script)}`,
      ]);
      t.comment(stdout);
      return { status, stdout };
    };
    const restic = `env $(head -3 cluster-backup.env) restic --no-cache --cacert s3.pem -r URL`;
    const statusOn = async (number: number) =>
      (await cluster.api(number).call("getClusterBackup", new AbortController())).status;

    await sh(
      1,
      `ssh-keygen -q -t ed25519 -N '' -f key; echo "[127.0.0.1]:2222 $(cat key.pub)" >known_hosts
      cd repository; git init --template= --initial-branch=main; git add --all
      git -c user.name=test -c user.email=test@example.com commit --message 'Add the wiki'`,
    );
    await Promise.all(numbers.map((number) => sh(number, startGitServer)));
    const deployments = [
      "skein node label m3 disk=ssd; (cd work/shop; skein up); skein ca --pem >ca.pem",
      "cd work/blog; skein up; skein exec blog/app sh -c 'echo post >/data/file; echo draft >/anonymous/file'",
      "cd archive; skein up; skein exec archive/app sh -c 'echo old >/data/file'; skein down",
      `skein source add wiki ssh://root@127.0.0.1:2222$PWD/repository --ssh-key key --known-hosts known_hosts
      skein exec wiki/app sh -c 'echo edited >/data/file'`,
      `skein kubeconfig >kubeconfig; kubectl apply -f class.json; ${scaleQueue(2)}
      for i in 0 1; do kubectl exec queue-$i -- sh -c "echo message-$i >/data/file"; done
      ${scaleQueue(1)}`,
    ];
    await Promise.all(deployments.map((script) => sh(1, script)));
    // A project that is down has no image in the backup.
    await sh(1, "docker save --output web.tar skein-test/web:1");
    // Nothing listens there, so every attempt leaves a failure.
    await sh(1, "skein notify add pager http://127.0.0.1:9/");
    await sh(
      1,
      `skein exec shop/db psql -c 'insert into commits select generate_series(1, 5000)'
    skein exec shop/db sh -c 'echo tied >/wal/file'
    skein exec shop/lite sqlite3 /lite/db 'insert into commits (id) select value from generate_series(1, 300)'`,
    );
    t.match(await attempt(1, fromGuide("--secret cluster-backup")), { status: 0 });
    t.match(
      await attempt(
        3,
        "skein secret set wrong wrong.env; skein backup --secret wrong || skein backup --status",
      ),
      {
        status: 0,
        stdout: /settings are unchanged.*password is wrong.*Secret: +cluster-backup/s,
      },
    );
    await sh(2, "echo rotated-s3cret | skein secret set shop_token -");
    const { index, storage } = await cluster.api(2).call("backup", new AbortController());
    await cluster.until(
      "the change is backed up",
      async () => ((await statusOn(2))?.index ?? 0) >= index,
    );
    const primary = storage?.find(({ name }) => name === "shop_data")?.locations[0]?.nodeName;
    const certificate = await sh(1, readCertificate);

    // This leaves a lock in the repository when its host dies.
    hosts.open(1, ["sh", "-c", inShell(`sleep 1d | ${restic} backup --stdin`)]);
    await cluster.until(
      "the repository is locked",
      async () => (await sh(1, `${restic} list locks --no-lock`)) !== "",
    );
    await Promise.all(numbers.map((number) => cluster.cutPower(number)));
    rmSync(join(directory, "work"), { recursive: true });

    await Promise.all([hosts.start(4), hosts.start(5)]);
    const hook = join(directory, "hook");
    writeFileSync(hook, `#!/bin/sh\ncat >>${hook}.log\n`, { mode: 0o755 });
    const hasOpenedPort = () => readFileSync(`${hook}.log`, "utf8").includes("8099");
    t.match(await attempt(4, fromGuide("--list")), {
      status: 0,
      stdout: /namespace +wiki.*volume +archive_data/s,
    });
    // One new node has the name of the old primary, but not its pool.
    const firstFlags = [...daemonFlags, `--name=${primary}`, `--firewall-hook=${hook}`];
    await cluster.watch.startCluster({
      members: [4, 5],
      flags: (number) => (number === 4 ? firstFlags : daemonFlags),
    });
    const listSnapshots = () => sh(4, `${restic} list snapshots --no-lock`);
    const original = await listSnapshots();
    t.match(await attempt(5, "skein restore --from URL --secret-file - <wrong.env"), {
      stdout: "The password is wrong",
    });

    t.match(await attempt(5, restore), {
      stdout: /constraints of shop\/cache.*Nothing was changed/s,
    });
    await sh(5, "skein node label m5 disk=ssd");

    const interrupted = hosts.open(5, [
      "sh",
      "-c",
      inShell(`echo $$ >pid; exec ${restore.replace("skein", program)}`),
    ]);
    interrupted.stderr.on("data", (chunk) => {
      t.comment(String(chunk));
      if (String(chunk).includes("] shop_uploads: downloading"))
        hosts.exec(5, ["sh", "-c", inShell("kill -9 $(cat pid)")]);
    });
    t.match(await collect(interrupted), { stdout: /^\+ Secret.*helm/im });
    t.notMatch(
      await sh(4, "skein ps shop/db"),
      /\brunning\b/,
      "the database waits for both of its volumes",
    );
    t.match(await attempt(5, restore), {
      status: 1,
      stdout: /Continuing.*volume reset shop_scratch.*backup --resume.*except for shop_scratch\./s,
    });
    await sh(4, "skein volume reset shop_scratch --yes");
    t.match(await attempt(4, restore), { status: 0 });

    t.equal(await sh(4, readApplication), "5000\ntied\n300\nok\nrotated-s3cret\nbuilt\nsynced");
    t.equal(await sh(4, "skein exec blog/app cat /data/file /anonymous/file"), "post\ndraft");
    await Promise.all([4, 5].map((number) => sh(number, startGitServer)));
    await sh(
      4,
      `skein source resume wiki; skein kubeconfig >kubeconfig; ${scaleQueue(2)}
      docker load --input web.tar; cd archive; skein up`,
    );
    t.equal(await sh(4, "skein exec wiki/app cat /data/start /data/file"), "welcome\nedited");
    t.equal(await sh(4, "skein exec archive/app cat /data/file"), "old");
    t.equal(await sh(4, readQueue), "message-0\nmessage-1");
    t.notMatch(await sh(4, "skein notify ls --json"), /"error"/, "a rehearsal notifies nobody");
    t.notOk(hasOpenedPort(), "a rehearsal calls no firewall hook");
    t.equal(await sh(5, readCertificate), certificate);
    t.equal(await listSnapshots(), original, "a paused cluster leaves the repository alone");
    t.match(await attempt(4, "skein volume backup shop_data"), { stdout: "Backups are paused" });

    t.match(await attempt(5, `${fromGuide("--resume")}skein volume backup shop_data`), {
      status: 0,
    });
    const later = await listSnapshots();
    t.ok(later !== original && original.split("\n").every((id) => later.includes(id)));
    await cluster.until("the database has a standby again", async () =>
      /"state":"protected"/.test(
        JSON.stringify(await cluster.api(4).call("listProtectedVolumes", new AbortController())),
      ),
    );
    t.notMatch(await attempt(4, "skein volume ls; skein status"), { stdout: /paused|lost/ });
    await cluster.until("the firewall hook is called", hasOpenedPort);

    await sh(
      4,
      `skein exec archive/app sh -c 'echo new >/data/file'; skein volume backup archive_data; skein volume backup archive_index
      skein ns rm wiki --yes; kubectl delete namespace queue; cd archive; skein down -v --yes`,
    );
    await cluster.until(
      "the claims are erased",
      async () => (await sh(4, "kubectl get pv -o name")) === "",
    );
    // This saves the state without them.
    await sh(4, "skein backup --keep 60d");
    t.match(await attempt(5, restoreNamespace("archive")), {
      status: 0,
      stdout: /archive_data from .* of (\S+)\n +archive_index from .* of \1\n/,
    });
    t.equal(await sh(4, "skein exec archive/app cat /data/file"), "new");
    t.match(await attempt(5, restoreNamespace("wiki")), {
      status: 0,
      stdout: /kept as it is.*source resume wiki/s,
    });
    t.match(await attempt(5, `${restoreNamespace("queue")}${scaleQueue(2)}`), {
      status: 0,
      stdout: "REVISION: 4",
    });
    t.equal(await sh(4, readQueue), "message-0\nmessage-1");
    t.notMatch(await sh(4, "skein backup --status"), /paused/);
  },
);
