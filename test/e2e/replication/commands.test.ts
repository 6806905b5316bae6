import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { shortTimeouts } from "../one-node.ts";
import { numbers, StorageCluster, skip } from "./cluster.ts";

t.test("the commands of the replication guide", { skip, timeout: 900_000 }, async (t) => {
  const cluster = await StorageCluster.start(t);
  const { signal } = new AbortController();
  const run = (line: string) => cluster.skein(line.replace(/^skein /, ""));
  const view = async () => (await cluster.api().call("listProtectedVolumes", { signal }))[0];
  const untilState = (state: string) =>
    cluster.until(`the volume is ${state}`, async () => (await view())?.state === state);
  const files = async () => (await run("skein exec db ls /data")).split(/\s+/).filter(Boolean);

  const file = join(cluster.directory, "compose.yaml");
  const db = { ...shortTimeouts, image: "skein-test/web:1", volumes: ["data:/data"] };
  const volumes = { data: { "x-copies": { count: 2, failover: "manual" } } };
  writeFileSync(file, JSON.stringify({ name: "shop", services: { db }, volumes }));
  await run(`skein up -f ${file}`);
  await untilState("protected");
  t.match(await run("skein status"), /a manual failover to m\d can lose up to 60 s of writes/);

  await run("skein exec db mkdir /data/a");
  const { at, id } = JSON.parse(await run("skein volume snapshot shop_data --json"));
  await cluster.until("a second has passed", () => Date.now() > Date.parse(at) + 1_000);
  await run("skein exec db mkdir /data/b");
  const { undo } = JSON.parse(await run(`skein volume restore shop_data --at ${at} --json`));
  t.strictSame(await files(), ["a"]);
  await run(`skein volume restore shop_data --snapshot ${undo}`);
  t.strictSame(await files(), ["a", "b"], "the restore is undone");

  const holders = (await view())?.copies.map(({ node }) => node);
  const spare = numbers.find((number) => !holders?.includes(`m${number}`)) ?? 0;
  await run(`skein volume move shop_data --to m${spare}`);
  t.strictSame(await files(), ["a", "b"]);
  t.match(await run("skein volume snapshots shop_data"), new RegExp(`${id} .* manual +m${spare}`));
  await untilState("protected");

  cluster.hosts.cut(spare);
  await cluster.sh(
    spare,
    "docker exec $(docker ps -q) mkdir /data/late; docker exec $(docker ps -q) busybox sync -f /data",
  );
  await cluster.cutPower(spare);
  await untilState("waiting");
  await cluster.until("the task names the remedy", async () =>
    (await cluster.trySkein("why db")).stdout.includes("volume failover shop_data"),
  );
  await t.rejects(run("skein volume failover shop_data"), /--primary-is-off/);
  await t.rejects(run("skein volume failover shop_data --accept-loss"), /--primary-is-off/);
  await run("skein volume failover shop_data --primary-is-off");
  t.strictSame(await files(), ["a", "b"]);

  await cluster.boot(spare);
  await cluster.until("the former primary has diverged", async () =>
    Boolean((await view())?.copies.find(({ node }) => node === `m${spare}`)?.diverged),
  );
  await run(`skein node drain m${spare}`);
  await cluster.until("another standby has replaced it", async () =>
    Boolean((await view())?.copies.some(({ role, diverged }) => role === "retired" && diverged)),
  );
  await run("skein volume restore shop_data --snapshot diverged --as shop_salvage");
  t.match(
    await cluster.sh(spare, "docker run --rm -v shop_salvage:/v skein-test/web:1 ls /v"),
    "late",
  );
  t.match(await run(`skein volume move shop_salvage --to ${holders?.[0]}`), "verified the copy");

  await run(`skein node resume m${spare}`);
  await run("skein exec db mkdir /data/c");
  await run("skein volume restore shop_data --snapshot diverged");
  t.strictSame(await files(), ["a", "b", "late"], "the node with the snapshot takes over");
  await run("skein volume snapshot shop_data --rm diverged");
  t.notMatch(await run("skein volume snapshots shop_data"), "diverged");
});
