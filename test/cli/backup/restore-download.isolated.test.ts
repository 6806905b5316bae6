// What may happen while a database's restore downloads, and has stopped nothing yet.

import { existsSync, readdirSync, statSync, truncateSync } from "node:fs";
import t, { type Test } from "tap";
import { detectBackupAlerts } from "../../../src/features/alerts/backup-alerts.ts";
import { stagingPath } from "../../../src/features/backups/io/snapshot-layout.ts";
import { findReadBlocker } from "../../../src/features/volumes/io/volume-locks.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { until } from "../../until.ts";
import {
  actingAfter,
  killedAfter,
  project,
  startRestoredCluster,
  writeFiles,
} from "./restored-cluster.ts";

const flags = { replace: true, detach: true };

async function arrange(t: Test) {
  const cluster = await startRestoredCluster(t, project("shop"));
  cluster.addBackup("shop_data", { PG_VERSION: "17", rows: "saved" });
  const staging = stagingPath(cluster.context);
  return { ...cluster, hasDownload: () => existsSync(staging) && readdirSync(staging).length > 0 };
}

t.test("the download of a killed command holds nothing back", async (t) => {
  const cluster = await arrange(t);
  const { restore, world, context, deploy } = cluster;
  await t.rejects(restore("shop_data", flags, killedAfter(cluster, "download")));
  t.equal(world.state.restores?.[0]?.phase, "downloading");
  t.equal(findReadBlocker(context, { volume: "shop_data", node: context.self }), undefined);
  const alerts = detectBackupAlerts({ state: world.state, nowMs: world.now } as never);
  t.notOk(alerts.some(({ reason }) => reason === "restore_unfinished"));
  t.doesNotThrow(() => deploy(project("shop").replace("postgres:17", "postgres:17.1")));
});

t.test("after a killed download, a new command plans and asks anew", async (t) => {
  const cluster = await arrange(t);
  const { restore, addBackup, rowsOf, hasDownload } = cluster;
  await t.rejects(restore("shop_data", flags, killedAfter(cluster, "download")));
  await t.rejects(restore("shop_data"), { code: "usage", message: /add --replace/ });
  await t.rejects(restore("shop_data", { from: undefined as never }), { code: "usage" });
  t.equal(rowsOf("shop_data"), "present");
  addBackup("shop_data", { PG_VERSION: "17", rows: "later" });
  await restore("shop_data", flags);
  t.equal(rowsOf("shop_data"), "later");
  await until("the download is deleted", () => !hasDownload());
});

t.test("Ctrl-C removes the record and the download", async (t) => {
  const cluster = await arrange(t);
  const { restore, world, hasDownload, rowsOf } = cluster;
  const pressed = new AbortController();
  const session = {
    ...actingAfter(cluster, "download", () => pressed.abort()),
    signal: pressed.signal,
  };
  await t.rejects(restore("shop_data", flags, session), {
    code: "interrupted",
    message: /cancelled/,
  });
  t.strictSame([world.state.restores, rowsOf("shop_data")], [undefined, "present"]);
  await until("the download is deleted", () => !hasDownload());
});

t.test("a command whose download was replaced does not act on the new restore", async (t) => {
  const cluster = await arrange(t);
  const { restore, world, listHalted } = cluster;
  const second = () => t.rejects(restore("shop_data", flags, killedAfter(cluster, "download")));
  await t.rejects(
    restore("shop_data", flags, actingAfter(cluster, "download", second)),
    /taken over/,
  );
  t.strictSame([world.state.restores?.[0]?.phase, listHalted()], ["downloading", []]);
});

t.test("a client and a migration that are deployed during the download are included", async (t) => {
  const cluster = await arrange(t);
  const { restore, deploy, starts, output } = cluster;
  const release = () => {
    deploy(project("shop").replace("web:1", "web:2").replace("worker: {", "mailer: {"));
    starts.length = 0;
  };
  await restore("shop_data", { replace: true }, actingAfter(cluster, "download", release));
  t.strictSame(starts.slice(0, 2), [
    "shop/db postgres:17 saved",
    "shop/web-pre-start-1 web:2 saved",
  ]);
  t.ok(starts.includes("shop/mailer worker:1 saved"));
  t.match(output.join(""), /stopping .*shop\/mailer/);
});

t.test("a migration that ends while the services stop runs again", async (t) => {
  const cluster = await arrange(t);
  const { restore, world, context, starts } = cluster;
  const service = serviceKey("shop", "web-pre-start-1");
  const migrate = async () => {
    world.submit({ kind: "trigger_job", service, nowMs: world.now });
    const findLastRun = () => context.state.get().services.get(service)?.runs?.at(-1);
    await until(
      "the run succeeds",
      () => findLastRun()?.trigger === "manual" && findLastRun()?.state === "succeeded",
    );
    starts.length = 0;
  };
  await restore("shop_data", flags, actingAfter(cluster, "replacing", migrate));
  t.ok(starts.includes("shop/web-pre-start-1 web:1 saved"));
});

t.test("a restore stops nothing if its database has got another volume", async (t) => {
  const cluster = await arrange(t);
  const { restore, deploy, world, listHalted, rowsOf } = cluster;
  const release = () => deploy(project("shop").replaceAll(/\bdata:/g, "other:"));
  await t.rejects(
    restore("shop_data", flags, actingAfter(cluster, "download", release)),
    /has changed or moved/,
  );
  t.strictSame(
    [world.state.restores, listHalted(), rowsOf("shop_data")],
    [undefined, [], "present"],
  );
});

t.test("the API ends no restore whose migrations were left out", async (t) => {
  const cluster = await arrange(t);
  const { restore, deploy, world, client, session } = cluster;
  deploy(project("shop").replace("web:1", "web:2"));
  await t.rejects(restore("shop_data", flags, killedAfter(cluster, "starting")));
  const body = { attempt: world.state.restores?.[0]?.attempt ?? 0, phase: "ending" } as const;
  const request = { params: { volume: "shop_data" }, body, signal: session().signal };
  await t.rejects(client.call("advanceRestore", request), /have not run again/);
});

t.test("a restore that has no room downloads and stops nothing", async (t) => {
  const { restore, addBackup, restic, starts, world } = await arrange(t);
  addBackup("shop_data", { PG_VERSION: "17", rows: "large" }, { bytes: 2 ** 52 });
  starts.length = 0;
  await t.rejects(restore("shop_data", flags), /needs .* must stay free for running services/);
  t.strictSame([restic.callsOf("restore"), starts, world.state.restores], [[], [], undefined]);
});

t.test("the holes of a sparse file need no room", async (t) => {
  const { restore, addBackup, directoryOf, rowsOf } = await arrange(t);
  const bytes = 2 ** 43;
  writeFiles(directoryOf("shop_data"), { map: "" });
  truncateSync(`${directoryOf("shop_data")}/map`, bytes);
  addBackup("shop_data", { PG_VERSION: "17", rows: "sparse" }, { bytes });
  await restore("shop_data", flags);
  t.equal(rowsOf("shop_data"), "sparse");
});

t.test("the download becomes the volume's files without a copy", async (t) => {
  const cluster = await arrange(t);
  const { restore, directoryOf, context } = cluster;
  const staging = stagingPath(context);
  let inode: number | undefined;
  const findInode = () => {
    inode = statSync(`${staging}/${readdirSync(staging)[0]}/_data/rows`).ino;
  };
  await restore("shop_data", flags, actingAfter(cluster, "download", findInode));
  t.equal(statSync(`${directoryOf("shop_data")}/rows`).ino, inode);
});
