// A database's restore whose command or daemon ends at any step.

import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { perTier } from "../../tier.ts";
import {
  actingAfter,
  killedAfter,
  project,
  startRestoredCluster,
  withDump,
} from "./restored-cluster.ts";

type Cluster = Awaited<ReturnType<typeof startRestoredCluster>>;

const files = { PG_VERSION: "17", rows: "damaged", "dump.sql": "dumped" };
const flags = { replace: true, detach: true };

const steps = [
  "replacing",
  "replace",
  "prepare",
  "starting",
  "probe",
  "load",
  "migrating",
  "triggerJob",
];

function expectEnded(
  t: Parameters<typeof startRestoredCluster>[0],
  cluster: Cluster,
  rows: string,
  step: string,
) {
  const left = cluster.listLeftovers("shop_data");
  t.strictSame(
    [cluster.rowsOf("shop_data"), cluster.listHalted(), left, cluster.world.state.restores],
    [rows, ["shop/worker"], [], undefined],
    step,
  );
}

t.test("the same command continues with the same backup after any step", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, starts } = cluster;
  cluster.steer("shop/worker", "stop");
  for (const step of [...steps, "ending", "discard"]) {
    addBackup("shop_data", { ...files, "dump.sql": step }, { ...withDump, atMs: 0 });
    starts.length = 0;
    const interrupted = {
      code: "interrupted",
      message: /continue it with `skein volume restore shop_data`/,
    };
    await t.rejects(restore("shop_data", flags, killedAfter(cluster, step)), interrupted);
    cluster.restartDaemon();
    await restore("shop_data", flags);
    expectEnded(t, cluster, step, step);
    t.strictSame(
      starts.filter((start) => start.endsWith(" damaged") || start === "shop/web web:1 "),
      [],
    );
  }
});

t.test(
  "--abort returns to the replaced data after any step, also if it is interrupted",
  async (t) => {
    const cluster = await startRestoredCluster(t, project("shop"));
    const { addBackup, restore } = cluster;
    cluster.steer("shop/worker", "stop");
    addBackup("shop_data", files, { ...withDump, atMs: 0 });
    await t.rejects(restore("shop_data", { abort: true }), /has no unfinished restore/);
    const stride = perTier({ gate: 3, full: 1 });
    for (const step of ["download", ...steps].filter((_step, at) => at % stride === 0)) {
      await t.rejects(restore("shop_data", flags, killedAfter(cluster, step)));
      await restore("shop_data", { abort: true });
      expectEnded(t, cluster, "present", step);
    }
    for (const step of ["reverting", "revert", "ending", "discard"]) {
      await t.rejects(restore("shop_data", flags, killedAfter(cluster, "prepare")));
      await t.rejects(restore("shop_data", { abort: true }, killedAfter(cluster, step)));
      await t.rejects(restore("shop_data", flags), /was undone/);
      expectEnded(t, cluster, "present", step);
    }
  },
);

t.test("a command that is taken over says only who has done that", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, output, client, session, world } = cluster;
  addBackup("shop_data", files, withDump);
  const request = { params: { volume: "shop_data" }, body: {}, signal: session().signal };
  const takeOver = () => client.call("beginRestore", request);
  await t.rejects(restore("shop_data", flags, actingAfter(cluster, "replacing", takeOver)), {
    message: /^Another command, by .+, has taken over the restore of shop_data\.$/,
  });
  t.notMatch(output.join(""), /undo/);
  t.equal(world.state.restores?.[0]?.phase, "replacing");
});

t.test("an unfinished restore holds its clients, its backups and other restores", async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, deploy, steer, listHalted, world, daemon, client, session } = cluster;
  const snapshot = addBackup("shop_data", files, withDump);
  const other = addBackup("shop_data", files, withDump);
  await t.rejects(restore("shop_data", { ...flags, snapshot }, killedAfter(cluster, "starting")));
  const unfinished = /The restore of shop_data has not finished/;
  t.throws(() => deploy(project("shop")), unfinished, "or it would succeed with the project down");
  t.strictSame(listHalted(), ["shop/report", "shop/web", "shop/worker"], "a deploy starts nothing");
  t.throws(() => deploy(project("shop").replace("postgres:17", "postgres:17.1")), unfinished);
  t.throws(() => steer("shop/web", "start"), unfinished);
  const [restoreBeforeStop] = world.state.restores ?? [];
  steer("shop/worker", "stop");
  // A step that was proposed before the stop must not undo it.
  if (restoreBeforeStop === undefined) throw new Error("The restore is not recorded.");
  world.submit({ kind: "record_restore", restore: restoreBeforeStop, nowMs: world.now });
  const service = serviceKey("shop", "report");
  t.throws(() => world.submit({ kind: "trigger_job", service, nowMs: 0 }), unfinished);
  await t.rejects(daemon.backups.backUp("shop_data", options), unfinished);
  const lock = { volumes: ["shop_data"], nodes: [], purpose: "copied" };
  await t.rejects(cluster.context.locks.acquire(lock, options), unfinished);
  await t.rejects(restore("shop_data", { ...flags, snapshot: other }), unfinished);
  await t.rejects(restore("shop_data", flags), unfinished, "it means the newest backup");
  await t.rejects(restore("shop_data", { ...flags, at: "0s" }), unfinished);
  const { attempt } = restoreBeforeStop;
  const request = { params: { volume: "shop_data" }, signal: session().signal };
  const onlyFiles = client.stream("restoreVolumeBackup", { ...request, body: { replace: true } });
  await t.rejects(Array.fromAsync(onlyFiles), unfinished);
  const revert = client.stream("runRestoreStep", {
    ...request,
    body: { attempt, step: "revert", position: 0 },
  });
  await t.rejects(
    Array.fromAsync(revert),
    /not at the step revert/,
    "no files change under a running database",
  );
  await client.call("beginRestore", { ...request, body: { id: snapshot } });
  await t.rejects(client.call("advanceRestore", { ...request, body: { attempt } }), /taken over/);
  await restore("shop_data", { from: undefined as never });
  t.strictSame(
    [cluster.rowsOf("shop_data"), listHalted()],
    ["dumped", ["shop/worker"]],
    "it needs no flag",
  );
});
