// Follows docs/how-to/off-site-backups.md: three hosts are destroyed, and two others take over.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { skein as program } from "../../../scripts/run.ts";
import { s3Unavailable, startS3 } from "../../features/backups/servers.ts";
import { collect, neighbour } from "../test-hosts.ts";
import { databaseImage, numbers, StorageCluster, skip } from "./cluster.ts";

const guide = readFileSync(
  join(import.meta.dirname, "../../../docs/how-to/off-site-backups.md"),
  "utf8",
);
const blocks = (language: string) =>
  Array.from(guide.matchAll(new RegExp(`\`{3}${language}\\n(.*?) *\`{3}`, "gs")), ([, text = ""]) =>
    text.replace(/^ {3}/gm, ""),
  );
const [backUpVolumes = "", backUpState = "", restore = "", resume = ""] = blocks("sh");

const quick = "stop_grace_period: 3s\n    deploy: {update_config: {monitor: 1s}}";
const compose = `name: shop
services:
  db:
    image: ${databaseImage}
    command: serve-postgres
    healthcheck: {test: pg_isready, interval: 2s, start_period: 2m}
    volumes: ["data:/pg", "wal:/wal"]
    ${quick}
  lite:
    image: ${databaseImage}
    command: serve-sqlite
    volumes: ["uploads:/lite"]
    ${quick}
  web:
    build: ./web
    secrets: [token]
    volumes: ["./html:/www/synced:ro"]
    x-ingress: ["shop.example.com:80"]
    ${quick}
  cache:
    image: skein-test/web:1
    volumes: ["scratch:/data"]
    deploy: {placement: {constraints: [node.labels.disk == ssd]}}
${blocks("yaml")[0]?.replace("  data:", "  data: &data").replace("  uploads:", "  wal: *data\n  scratch:\n  uploads:")}  token: {file: ./token}
`;

const readApplication = `
  skein exec shop/db psql -Atc 'select count(*) from commits'
  skein exec shop/db pg_amcheck
  skein exec shop/db cat /wal/file
  skein exec shop/lite sqlite3 /lite/db 'select count(*) from commits; pragma integrity_check'
  skein exec shop/web cat /run/secrets/token
  curl -fsS --noproxy '*' --cacert ca.pem --resolve shop.example.com:443:127.0.0.1 https://shop.example.com/built https://shop.example.com/synced/page`;
const readCertificate =
  "openssl s_client -connect 127.0.0.1:443 -servername shop.example.com </dev/null | openssl x509";

t.test(
  "a destroyed cluster is rebuilt from the address and the secret",
  { skip: skip || s3Unavailable, timeout: 1_200_000 },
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
      "shop/compose.yaml": compose.replaceAll("s3:https://s3.example.com", s3.address),
      "shop/shop-backup.env": s3.secret,
      "shop/cluster-backup.env": secret,
      "shop/token": "first\n",
      "shop/html/page": "synced\n",
      "shop/web/built": "built\n",
      "shop/web/Dockerfile": "FROM skein-test/web:1\nCOPY built /www/\n",
      "cluster-backup.env": secret,
      "objects.json": JSON.stringify({
        apiVersion: "v1",
        kind: "Secret",
        metadata: { name: "api-key" },
        stringData: { key: "value" },
      }),
      "wrong.env": s3.secret,
      "s3.pem": secret.split("CA_CERTIFICATE=")[1] ?? "",
    };
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), text);
    }
    const inShell = (script: string) =>
      `cd ${directory}; skein() { ${program} "$@"; }; ${script.replaceAll("URL", url)}`;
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

    t.match(
      await attempt(
        1,
        "skein node label m3 disk=ssd; skein up -f objects.json; cd shop; skein up; skein ca --pem >../ca.pem",
      ),
      {
        status: 0,
        stdout: "skein backup --to",
      },
    );
    t.match(await attempt(2, "skein status"), { stdout: "skein backup --to" });
    await sh(
      1,
      `skein exec shop/db psql -c 'insert into commits select generate_series(1, 5000)'
    skein exec shop/db sh -c 'echo tied >/wal/file'
    skein exec shop/lite sqlite3 /lite/db 'insert into commits (id) select value from generate_series(1, 300)'`,
    );
    t.match(await attempt(1, `cd shop; ${backUpVolumes}${backUpState}`), { status: 0 });
    t.match(await attempt(3, "skein backup --secret shop_backup || skein backup --now"), {
      status: 0,
      stdout: /settings are unchanged.*password is wrong.*Secret: +cluster-backup/s,
    });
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
    rmSync(join(directory, "shop"), { recursive: true });

    await Promise.all([hosts.start(4), hosts.start(5)]);
    // One new node has the name of the old primary, but not its pool.
    await cluster.startDaemon(4, `--name=${primary}`);
    await cluster.startDaemon(
      5,
      "--join",
      hosts.address(4),
      "--token",
      await sh(4, "skein token create"),
    );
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
      if (String(chunk).includes("[2/3]"))
        hosts.exec(5, ["sh", "-c", inShell("kill -9 $(cat pid)")]);
    });
    t.match(await collect(interrupted), { stdout: /^\+ Secret.*api-key/im });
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
    t.equal(await sh(5, readCertificate), certificate);
    t.equal(await listSnapshots(), original, "a paused cluster leaves the repository alone");
    t.match(await attempt(4, "skein volume backup shop_data"), { stdout: "Backups are paused" });

    t.match(await attempt(5, `${resume}skein volume backup shop_data`), { status: 0 });
    const later = await listSnapshots();
    t.ok(later !== original && original.split("\n").every((id) => later.includes(id)));
    await cluster.until("the database has a standby again", async () =>
      /"state":"protected"/.test(
        JSON.stringify(await cluster.api(4).call("listProtectedVolumes", new AbortController())),
      ),
    );
    t.notMatch(await attempt(4, "skein volume ls; skein status"), { stdout: /paused|lost/ });
  },
);
