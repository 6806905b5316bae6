// `skein volume restore` of a database, from the command to the files.

import { existsSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname } from "node:path";
import t from "tap";
import { restoreInRebuild } from "../../../src/cli/commands/storage/restore/restore-data.ts";
import { restoreVolumes } from "../../../src/client/backup/rebuild/restore-volumes.ts";
import { serviceKey, whenCell } from "../../../src/lib/index.ts";
import { locationsOfData } from "../../../src/model/state/backups/data-locations.ts";
import { print } from "../../features/backups/scripted-restic.ts";
import { project, startRestoredCluster, withDump, writeFiles } from "./restored-cluster.ts";

const saved = { PG_VERSION: "17", rows: "saved" };
const replace = { replace: true };

t.test("the clients stop for a restore, and start on the restored data", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"), project("blog"));
  const { starts, output, restore, rowsOf, listHalted, world } = cluster;
  const id = cluster.addBackup("shop_data", saved);
  cluster.steer("shop/worker", "stop");
  starts.length = 0;
  await t.rejects(restore("shop_data"), { code: "usage", message: /add --replace/ });
  await t.rejects(restore("shop_data", {}, { ask: async () => "n" }), { code: "interrupted" });
  t.strictSame([rowsOf("shop_data"), starts], ["present", []], "nothing without a confirmation");
  await restore("shop_data", replace);
  t.strictSame(starts, ["shop/db postgres:17 saved", "shop/web web:1 saved"]);
  t.strictSame(listHalted(), ["shop/worker"], "only what it has stopped is started");
  t.match(output.join(""), "stopped until it is healthy: shop/report, shop/web.");
  t.match(output.join(""), `restored shop_data on a from backup ${id}`);
  t.strictSame(cluster.listLeftovers("shop_data"), []);
  t.equal(world.state.restores, undefined);
});

t.test("the finished runs of a scheduled job do not hold a restore up", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { client, context, restore, rowsOf, listHalted } = cluster;
  const service = serviceKey("shop", "report");
  const { signal } = cluster.session();
  const params = { namespace: "shop", name: "report" };
  await client.call("triggerJob", { params, body: {}, signal });
  await whenCell(
    context.state,
    ({ services }) => services.get(service)?.runs?.at(-1)?.state === "succeeded",
    { signal },
  );
  cluster.addBackup("shop_data", saved);
  await restore("shop_data", replace);
  t.strictSame([rowsOf("shop_data"), listHalted()], ["saved", []]);
});

t.test("a dump is loaded into an empty database, before migrations and clients", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const files = { PG_VERSION: "17", rows: "damaged", "dump.sql": "dumped" };
  cluster.addBackup("shop_data", files, { ...withDump, atMs: 0 });
  const listing = Object.keys(files).map((name) => print({ path: `/_data/${name}` }));
  cluster.restic.on("ls", listing.join("\n"));
  cluster.starts.length = 0;
  await cluster.restore("shop_data", replace);
  t.strictSame(cluster.restic.callsOf("restore")[0]?.match(/--exclude\S+/g), [
    "--exclude=/_data/rows",
  ]);
  t.strictSame(cluster.starts.slice(0, 2), [
    "shop/db postgres:17 ",
    "shop/web-pre-start-1 web:1 dumped",
  ]);
  t.strictSame(cluster.starts.slice(2).sort(), [
    "shop/web web:1 dumped",
    "shop/worker worker:1 dumped",
  ]);
  const [location] = locationsOfData(cluster.world.state, "shop_data");
  t.equal(location?.backup?.dumpRestoredAtMs, undefined, "its backups go on");
});

t.test("the dump beside consistent files is not loaded", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  cluster.addBackup(
    "shop_data",
    { ...saved, "dump.sql": "dumped" },
    { ...withDump, method: "paused" },
  );
  await cluster.restore("shop_data", replace);
  t.equal(cluster.rowsOf("shop_data"), "saved");
});

t.test("a restore that fails goes back by itself", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, rowsOf, directoryOf, listHalted, world } = cluster;
  const secret = t.testdir({ secret: "of the host" });
  const linked = addBackup("shop_data", saved, withDump);
  symlinkSync(`${secret}/secret`, `${cluster.backupDirectoryOf(linked)}/dump.sql`);
  for (const [snapshot, message] of [
    [addBackup("shop_data", { ...saved, rows: "damaged" }), /db.*crashed/s],
    [addBackup("shop_data", { ...saved, "dump.sql": "invalid" }, withDump), /it is no dump/],
    [addBackup("shop_data", { ...saved, rows: "unmigratable" }, { atMs: 0 }), /web-pre-start-1/],
    [linked, /lacks its dump/],
  ] as const) {
    const failure = await restore("shop_data", { ...replace, snapshot }).catch(
      (error: Error) => error,
    );
    t.match(failure, { code: "failed", message });
    t.match(failure?.message, /was undone/);
    t.strictSame(
      [rowsOf("shop_data"), listHalted(), world.state.restores],
      ["present", [], undefined],
    );
    t.strictSame(readdirSync(dirname(directoryOf("shop_data"))), ["_data"]);
  }
});

t.test("a download that fails stops nothing", async (t) => {
  const { addBackup, restore, restic, starts, world } = await startRestoredCluster(
    t,
    project("shop"),
  );
  addBackup("shop_data", saved);
  restic.on("restore", "echo 'Fatal: bad checksum' >&2; exit 1");
  const { services } = world.state;
  starts.length = 0;
  await t.rejects(restore("shop_data", replace), /bad checksum/);
  t.equal(world.state.services, services);
  t.equal(world.state.restores, undefined);
});

t.test("all volumes of a database come from the same instant", async (t) => {
  const manifest = `name: shop
services:
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data", "wal:/wal", "logs:/var/log"]}
volumes: {data: {}, wal: {}, logs: {}}`;
  const { addBackup, restore, rowsOf } = await startRestoredCluster(t, manifest);
  const [snapshot] = [1, 2].map((atMs) => {
    const files = { rows: `of ${atMs}` };
    for (const volume of ["shop_wal", "shop_logs"])
      addBackup(volume, files, { atMs, siblings: ["shop_data"] });
    return addBackup("shop_data", files, { atMs, siblings: ["shop_wal", "shop_logs"] });
  });
  await restore("shop_data", { ...replace, snapshot: `${snapshot}` });
  t.strictSame(["shop_data", "shop_wal", "shop_logs"].map(rowsOf), ["of 1", "of 1", "present"]);
});

t.test("the members of a store are restored together, if a script says so", async (t) => {
  const manifest = `name: set
services:
  mongo1: {image: "mongo:8", volumes: ["one:/data/db"]}
  mongo2: {image: "mongo:8", volumes: ["two:/data/db"]}
volumes: {one: {}, two: {}}`;
  const { addBackup, restore, rowsOf, starts, steer } = await startRestoredCluster(t, manifest);
  addBackup("set_one", { rows: "first" }, { atMs: 1_000 });
  await t.rejects(restore("set_one", { yes: true }), /set_two has no backup.*--node a/);
  addBackup("set_two", { rows: "second" }, { atMs: 1_100 });
  addBackup("set_two", { rows: "later" }, { atMs: 9_000 });
  await t.rejects(restore("set_one", replace), /add --yes/);
  await restore("set_one", { ...replace, node: "a" });
  t.strictSame(["set_one", "set_two"].map(rowsOf), ["first", "present"], "--node selects one");
  steer("set/mongo2", "stop");
  starts.length = 0;
  await restore("set_one", { yes: true });
  t.strictSame(starts.sort(), ["set/mongo1 mongo:8 first", "set/mongo2 mongo:8 second"]);
});

t.test("production's backup reaches staging, which keeps its own lineage", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"), project("staging"));
  const { addBackup, restore, rowsOf, starts, world } = cluster;
  addBackup("shop_data", saved);
  starts.length = 0;
  await t.rejects(
    restore("shop_data", { as: "staging_data" }),
    /data of staging_data, add --replace/,
  );
  await restore("shop_data", { ...replace, as: "staging_data" });
  t.strictSame(["shop_data", "staging_data"].map(rowsOf), ["present", "saved"]);
  t.strictSame(
    starts.filter((start) => !start.startsWith("staging/")),
    [],
  );
  t.ok(starts.includes("staging/web-pre-start-1 web:1 saved"), "staging's migrations run");
  t.not(locationsOfData(world.state, "staging_data")[0]?.backup?.lineage, "shop");
});

t.test("after a failed update, image and data return together or not at all", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, starts, world, deploy, directoryOf, rowsOf, context } = cluster;
  const damaged = addBackup("shop_data", { ...saved, rows: "damaged" });
  const id = addBackup("shop_data", saved);
  const point = { kind: "backup", id, image: "postgres:17", atMs: world.now } as const;
  const result = { ...point, index: world.state.index };
  world.submit({ kind: "record_restore_point", name: "shop_data", nodeId: context.self, result });
  deploy(project("shop").replace("postgres:17", "postgres:bad"));
  const findDatabase = () => world.state.services.get(serviceKey("shop", "db"));
  await whenCell(context.state, () => findDatabase()?.pauseCause === "failed", context);
  writeFiles(directoryOf("shop_data"), { rows: "converted" });
  starts.length = 0;
  await t.rejects(restore("shop_data", { ...replace, snapshot: damaged }), /was undone/);
  const imageOf = () => findDatabase()?.spec.template.image;
  t.strictSame([imageOf(), rowsOf("shop_data")], ["postgres:bad", "converted"]);
  await restore("shop_data", { yes: true, snapshot: id, from: undefined as never });
  t.strictSame([imageOf(), rowsOf("shop_data")], ["postgres:17", "saved"]);
  const mixed = /postgres:bad (?!converted)|postgres:17 converted/;
  t.notMatch(starts.join("\n"), mixed, "neither image has started on the other's files");
});

t.test("the copy of a SQLite database replaces the file and its log", async (t) => {
  const manifest = `name: notes
services:
  app: {image: "notes:1", volumes: ["data:/data"]}
  proxy: {image: "proxy:1", depends_on: [app]}
volumes: {data: {x-backup: {before: sqlite3 /data/app.db ".backup /data/a-dump.db"}}}`;
  const { addBackup, restore, directoryOf, starts } = await startRestoredCluster(t, manifest);
  const header = "SQLite format 3\0";
  const files = {
    "app.db": `${header}torn`,
    "app.db-wal": "",
    "a-dump.db": `${header}whole`,
    "a-cache.db": header,
    upload: "",
  };
  const command = { task: "notes/app", dump: "/data/a-dump.db" };
  addBackup("notes_data", files, { method: "live", database: "sqlite", command });
  starts.length = 0;
  await restore("notes_data", replace);
  const directory = directoryOf("notes_data");
  t.equal(readFileSync(`${directory}/app.db`, "utf8"), `${header}whole`);
  t.strictSame(
    [existsSync(`${directory}/app.db-wal`), existsSync(`${directory}/upload`)],
    [false, true],
  );
  t.strictSame(starts, ["notes/app notes:1 "]);
});

t.test("a rebuild loads the dump of missing data, and leaves present data alone", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, world, client, rowsOf, restic } = cluster;
  const files = { PG_VERSION: "17", rows: "damaged", "dump.sql": "dumped" };
  const id = addBackup("shop_data", files, withDump);
  const [location] = locationsOfData(world.state, "shop_data");
  const data = { name: "shop_data", location, backup: { id, ...withDump }, targetNode: "a" };
  const call = async (route: never, input: never) =>
    route === "backup" ? { storage: [] } : await client.call(route, input);
  const session = cluster.session({ client: { ...client, call } as never });
  const rebuild = (target: string) => {
    const sources = new Map([["shop_data", { from: restic.address, secret: "key" }]]);
    const plan = { data: [{ ...data, target }], sources } as never;
    return restoreVolumes(session, plan, restoreInRebuild(session));
  };
  t.strictSame([await rebuild("present"), rowsOf("shop_data")], [[], "present"]);
  t.strictSame([await rebuild("missing"), rowsOf("shop_data")], [[], "dumped"]);
});
