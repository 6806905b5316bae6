// What a database's restore refuses, or leaves to the restore of plain files.

import t, { type Test } from "tap";
import type { RouteInput } from "../../../src/api/contract/routes.ts";
import { restoreData } from "../../../src/cli/commands/storage/restore/restore-data.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { RestorePhase } from "../../../src/model/state/backups/restore-record.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { startRestoredCluster } from "./restored-cluster.ts";

const manifest = `name: shop
services:
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"]}
  web: {image: "web:1", volumes: ["uploads:/uploads"]}
volumes: {data: {}, uploads: {}}`;
const saved = { PG_VERSION: "17", rows: "saved" };

async function arrange(t: Test) {
  const cluster = await startRestoredCluster(t, manifest);
  const { client } = cluster;
  const request = { params: { volume: "shop_data" }, signal: options.signal };
  cluster.addBackup("shop_data", saved);
  const findAttempt = () => cluster.world.state.restores?.[0]?.attempt ?? 1;
  return {
    ...cluster,
    begin: (body: RouteInput<"beginRestore">["body"], volume = "shop_data") =>
      client.call("beginRestore", { ...request, params: { volume }, body }),
    advance: (phase: RestorePhase) =>
      client.call("advanceRestore", { ...request, body: { attempt: findAttempt(), phase } }),
    runStep: (fields: Partial<RouteInput<"runRestoreStep">["body"]>) => {
      const body = { attempt: findAttempt(), position: 0, step: "download", ...fields } as const;
      return Array.fromAsync(client.stream("runRestoreStep", { ...request, body }));
    },
  };
}

t.test("the API begins no restore over present data without consent", async (t) => {
  const { begin, world } = await arrange(t);
  await t.rejects(begin({}), /shop_data on a has data. Confirm its replacement/);
  t.equal(world.state.restores, undefined);
});

t.test("no restore begins while another stops one of its clients", async (t) => {
  const { begin, context } = await arrange(t);
  const restore = { ...restoreOf("blog"), clients: restoreOf("shop").clients };
  for (const phase of ["downloading", "replacing"] as const)
    await context.submit(
      { kind: "record_restore", restore: { ...restore, phase }, nowMs: 0 },
      options,
    );
  await t.rejects(begin({ replace: true }), /restore of blog_data has not finished/);
});

t.test("no restore begins on a volume that is locked", async (t) => {
  const { begin, context } = await arrange(t);
  const lock = { volumes: ["shop_data"], nodes: [context.self], purpose: "copied" };
  await using _held = await context.locks.acquire(lock, options);
  await t.rejects(begin({ replace: true }), /Cannot restore shop_data now. It is being copied/);
});

t.test("a restore stops nothing while a lock that its download has allowed is held", async (t) => {
  const { begin, advance, context } = await arrange(t);
  await begin({ replace: true });
  const lock = { volumes: ["shop_data"], nodes: [context.self], purpose: "copied" };
  await using _held = await context.locks.acquire(lock, options);
  await t.rejects(advance("replacing"), /Cannot restore shop_data now. It is being copied/);
});

t.test("plain files, archives and copies for another node stop no database", async (t) => {
  const { begin, addBackup } = await arrange(t);
  const plan = async (body: object, volume?: string) =>
    (await begin({ ...body, dryRun: true }, volume)).restore;
  t.strictSame((await plan({}))?.databases, [{ key: "shop/db" }]);
  t.equal(await plan({ node: "b" }), null, "the data stays in use on its own node");
  t.equal(await plan({ as: "shop_copy" }), null, "no service uses the new volume");
  addBackup("shop_uploads", saved, { database: undefined });
  t.strictSame((await plan({}, "shop_uploads"))?.databases, [], "plain files");
  t.equal(await plan({ snapshots: [] }, "shop_uploads"), null, "a snapshot of plain files");
  addBackup("shop_data", saved, { isArchive: true });
  t.equal(await plan({}), null, "an archive");
});

t.test("the volume of a removed database is restored as plain files", async (t) => {
  const { begin, context } = await arrange(t);
  await context.submit({ kind: "remove_namespace", namespace: "shop" }, options);
  const { restore } = await begin({ replace: true });
  t.strictSame([restore?.databases, restore?.clients], [[], []]);
});

t.test("a store does not return to snapshots unless each member has one", async (t) => {
  const { begin } = await arrange(t);
  const snapshots = [{ volume: "shop_data", id: "1", atMs: 0 }];
  await t.rejects(begin({ snapshots }), /shop_data has no snapshot/);
});

t.test("a step reads only the backup that was confirmed", async (t) => {
  const { begin, runStep, restic } = await arrange(t);
  await begin({ replace: true });
  await t.rejects(runStep({ position: 1 }), /no volume at position 1/);
  await t.rejects(runStep({ from: `${restic.address}/other` }), /This restore reads /);
  restic.setSnapshots([]);
  await t.rejects(runStep({}), /no longer has backup 00000001/);
  t.strictSame(restic.callsOf("restore"), []);
});

t.test("no file is replaced while an operation on its pool may still run", async (t) => {
  const { client, session, rowsOf } = await arrange(t);
  const listings = [
    [
      { name: "shop_uploads", operation: { id: 1, kind: "move" } },
      { name: "shop_data", operation: { id: 2, kind: "failover" } },
    ],
  ];
  const call = async (route: never, input: never) => {
    if (route !== "listProtectedVolumes") return await client.call(route, input);
    return listings.pop() ?? Promise.reject(new Error("The connection was reset."));
  };
  const request = { volume: "shop_data", source: {}, body: {} };
  await t.rejects(
    restoreData(session({ client: { ...client, call } as never }), request, { yes: true }),
    { code: "unreachable", message: /The failover of shop_data continues/ },
  );
  t.equal(rowsOf("shop_data"), "present");
});

t.test("a restore whose node was removed fails, and can still be undone", async (t) => {
  const { begin, advance, runStep, context } = await arrange(t);
  await begin({ replace: true });
  await context.submit({ kind: "remove_node", nodeId: nodeId("a") }, options);
  await t.rejects(runStep({}), /a was removed during the restore of shop_data/);
  await advance("reverting");
  t.strictSame(await runStep({ step: "revert" }), [
    { step: "done", volume: "shop_data", node: "a" },
  ]);
});

t.test("a restore that has succeeded is neither aborted nor repeated", async (t) => {
  const { begin, advance, restore, world, restic } = await arrange(t);
  await begin({ replace: true });
  await advance("ending");
  await t.rejects(restore("shop_data", { abort: true }), /can no longer be aborted/);
  t.equal(world.state.restores?.[0]?.phase, "ending");
  await restore("shop_data", { detach: true });
  t.strictSame([world.state.restores, restic.callsOf("restore")], [undefined, []]);
});
