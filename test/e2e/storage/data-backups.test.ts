import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import type { StorageRecordView } from "../../../src/api/contract/storage/records.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { shortTimeouts } from "../one-node.ts";
import { skip as noHosts } from "../replication/cluster.ts";
import { TestHosts } from "../test-hosts.ts";

const skip = noHosts || (!isInstalled("restic") && "needs restic");
const timeout = 900_000;
t.setTimeout(timeout);

t.test("one setting backs up every kind of data", { skip, timeout }, async (t) => {
  const hosts = await TestHosts.start(2);
  t.teardown(() => hosts[Symbol.asyncDispose]());
  const watch = new ClusterObserver(t, hosts, [1, 2]);
  const run = (words: string, host = 1) => hosts.skein(host, ...words.split(" "));
  const skein = async (words: string, host = 1) => outputOf([words], await run(words, host));
  const until = (words: string, pattern: RegExp) =>
    watch.until(`${words} shows ${pattern}`, 120_000, async () => pattern.test(await skein(words)));
  /** Runs a script with the host's tools, in the root of the service's container. */
  const inTask = async (host: number, script: string) => {
    const pid = "docker inspect -f '{{.State.Pid}}' $(docker ps -qf name=shop.app)";
    const command = ["sh", "-ec", `cd /proc/$(${pid})/root; ${script}`];
    return outputOf([script], await hosts.execAsync(host, command));
  };
  await watch.startCluster({ flags: ["--runtime=docker"] });

  const directory = shortDirectory(t);
  for (const name of ["repository", "data", "site"]) mkdirSync(`${directory}/${name}`);
  writeFileSync(`${directory}/secret`, "correct-horse\n");
  writeFileSync(`${directory}/site/page`, "first");
  const volumes = ["named:/named", "./data:/folder", "./site:/site", "/one", "/two"];
  const app = { ...shortTimeouts, image: "skein-test/web:1", volumes };
  const project = { name: "shop", services: { app }, volumes: { named: {} } };
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify(project));
  // The data is on m2, which is no voter, and so has to be granted the secret.
  await skein(`up -f ${directory}/compose.yaml --in-place ./data --sync ./site`, 2);
  const forEachMount = (command: string) =>
    `for d in named folder site one two; do ${command}; done`;
  const readRows = (host: number) => inTask(host, forEachMount("cat $d/rows"));
  await inTask(2, forEachMount("echo $d > $d/rows"));
  const rows = await readRows(2);
  const listData = async () => {
    const records: StorageRecordView[] = JSON.parse(await skein("volume locations --json"));
    return records.filter(({ locations }) => locations.length > 0).map(({ name }) => name);
  };
  await watch.until("all data is recorded", 120_000, async () => (await listData()).length === 4);
  const names = await listData();

  await skein(`secret set backup ${directory}/secret`);
  const first = await run(`backup --to ${directory}/repository --secret backup --cron @yearly`);
  outputOf(["backup --to"], first);
  t.match(first.stderr, `backed up ${names.length} volumes`);

  await inTask(2, forEachMount("echo mistake > $d/rows"));
  for (const name of names) {
    await t.rejects(skein(`volume restore ${name} --from backup`), /add --replace/);
    await skein(`volume restore ${name} --from backup --replace`);
  }
  t.equal(await readRows(2), rows, "all kinds are restored in place");
  await inTask(2, forEachMount("echo later > $d/rows"));
  const { undo } = JSON.parse(await skein("volume restore shop --yes --json"));
  t.equal(await readRows(2), rows, "also with one command");
  await skein(`volume restore shop --yes --snapshot ${undo}`);
  t.equal(await readRows(2), "later\n".repeat(5).trim(), "all kinds come back in an undo");
  await inTask(2, forEachMount("echo $d > $d/rows"));

  await hosts.kill(2);
  rmSync(`${directory}/data`, { recursive: true });
  await until("node ls", /m2.*failed/);
  await skein("node rm --force m2 --yes");
  await t.rejects(skein("backup --now"), /shop_named was on m2/, "lost data fails a backup");
  for (const name of names) {
    t.notMatch(await skein("ps app"), /running.*m1/, `the service waits for ${name}`);
    await skein(`volume restore ${name} --from backup`);
  }
  await until("ps app", /running.*m1/);
  t.equal(await readRows(1), rows, "all kinds are restored on another node");

  writeFileSync(`${directory}/site/page`, "second");
  await skein(`up -f ${directory}/compose.yaml`);
  t.equal(await inTask(1, "cat site/page"), "second", "the restored merge base avoids a conflict");
  t.equal(await readRows(1), rows);

  await inTask(1, "echo 15 > one/PG_VERSION");
  const listMethods = async () => {
    const { backups } = JSON.parse(await skein("volume backup shop/app --json"));
    return [...new Set(backups.map(({ method }: { method: string }) => method))];
  };
  t.strictSame(await listMethods(), ["paused"], "all data of a database is copied in a pause");
  await inTask(1, forEachMount("echo mistake > $d/rows"));
  for (const name of names) await skein(`volume restore ${name} --from backup --replace`);
  t.equal(await readRows(1), rows, "all kinds are restored from that copy");
  await inTask(1, "echo 15 > named/PG_VERSION");
  const exported = await run(`volume export shop_named ${directory}/named.tar`);
  t.notMatch(outputOf(["volume export"], exported) + exported.stderr, /inconsistent/);
  const archived = await hosts.execAsync(1, ["tar", "-xOf", `${directory}/named.tar`, "./rows"]);
  t.equal(archived.stdout, "named\n", "an export reads such a copy too");
  await inTask(1, "rm named/PG_VERSION");
  await skein("backup --include shop/app --live");
  t.strictSame(await listMethods(), ["live"], "the risk is accepted");

  await skein("backup --include shop/app --stop");
  const [stopped] = JSON.parse(await skein("volume backup shop/app --json")).backups;
  t.has(stopped, { method: "stopped", kind: "image", namespace: "shop" });
  t.match(await skein("volume snapshots shop/app"), stopped.id);
  t.match(await skein("volume snapshots shop_named"), /backup/);

  await skein(`down -f ${directory}/compose.yaml`);
  await t.rejects(skein("backup --exclude shop_nameb"), /no data named shop_nameb/);
  await skein("backup --exclude shop_named");
  const idle = await run("backup --now");
  t.match(idle.stderr, "backed up 3 volumes", "data needs no workload");
  t.notMatch(idle.stdout, /while in use/);

  // The records outlive these files.
  rmSync(`${directory}/data/rows`);
  await watch.until(
    "the volume is deleted",
    30_000,
    async () => hosts.docker(1, "volume", "rm", "shop_named").status === 0,
  );
  const restored = await run(
    `restore --from ${directory}/repository --secret-file ${directory}/secret -n shop`,
  );
  outputOf(["restore -n shop"], restored);
  t.equal(restored.stderr.match(/its files are missing on m1/g)?.length, 2, restored.stderr);
  await until("ls -n shop", /app .*1\/1/);
  t.equal(await readRows(1), rows, "an emptied folder and a deleted volume are back");
  t.notMatch(hosts.daemonLog(1) + hosts.daemonLog(2), /correct-horse/);
});
