import { rmSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { backUpAllData } from "../../../src/features/backups/io/back-up-all.ts";
import { serveBackups } from "../../../src/features/backups/io/backup-peers.ts";
import { backUpVolume } from "../../../src/features/backups/io/backup-requests.ts";
import { resolveHostPath } from "../../../src/features/backups/io/host-paths.ts";
import { maintainRepository, runMaintenance } from "../../../src/features/backups/io/maintain.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { requireData } from "../../../src/features/backups/io/read-data.ts";
import { updateStatus } from "../../../src/features/backups/io/record-status.ts";
import { startBackups } from "../../../src/features/backups/io/start-backups.ts";
import { repositoryUsers, retentionsOf } from "../../../src/features/backups/repository-users.ts";
import { toSnapshotLabels } from "../../../src/features/backups/volume-snapshot.ts";
import { ClockGuard } from "../../../src/lib/expiry-clock.ts";
import { assert, Cell } from "../../../src/lib/index.ts";
import { isOverdue, volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { matchWhole } from "../../match-whole.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { createBackedUpNode, dayMs, options } from "./backed-up-node.ts";
import { fail, failAsAbsent, print, printSummary, storedId } from "./scripted-restic.ts";

t.test("a failed upload is recorded, and nothing expires until the next success", async (t) => {
  const { restic, backups, statusOf, time, world } = await createBackedUpNode(t);
  await backups.backUp("data", options);
  const status = statusOf("data");
  assert(status, "a backup records its status");
  const listRetentions = () => retentionsOf(repositoryUsers(world.state, status), time.nowMs);
  t.equal(listRetentions().length, 1);
  time.nowMs += dayMs;
  restic.on("backup", fail("disk full"));
  await t.rejects(backups.backUp("data", options), /disk full/);
  t.match(statusOf("data"), { success: status.success, failure: { error: /disk full/ } });
  t.strictSame(listRetentions(), []);
});

t.test("the backup that a restore downloads does not expire", async (t) => {
  const { backups, statusOf, time, world } = await createBackedUpNode(t);
  await backups.backUp("data", options);
  const status = statusOf("data");
  assert(status, "a backup records its status");
  const restores = [restoreOf("shop", { volume: "copy", source: "data", id: "7" })];
  const users = repositoryUsers({ ...world.state, restores }, status);
  t.strictSame(retentionsOf(users, time.nowMs)[0]?.spared, ["7"]);
});

t.test("a long upload reports how much of the volume is done", async (t) => {
  const { restic, backups } = await createBackedUpNode(t);
  restic.on("backup", `${print({ message_type: "status", bytes_done: 3 })}; ${printSummary}`);
  const steps: object[] = [];
  await backups.backUp("data", { ...options, report: (step) => steps.push(step) });
  t.strictSame(steps.at(-2), { step: "uploading", volume: "data", bytes: 3, totalBytes: 7 });
});

t.test("data that is missing, unreadable or half imported is not uploaded", async (t) => {
  const { a, restic, backups, deps, world, hostPath, mountpoint } = await createBackedUpNode(t);
  const member = volumeBackups(world.state).find(({ name }) => name === hostPath);
  assert(member, "the host path is covered");
  for (const directory of [hostPath, mountpoint]) rmSync(directory, { recursive: true });
  await t.rejects(requireData(deps, member, { ...options, stops: false }), /data is missing/);
  await t.rejects(backups.backUp("data", options), /cannot read its directory/);
  await a.local.markIncomplete("data");
  await t.rejects(backups.backUp("data", options), /incomplete/);
  t.strictSame(restic.callsOf("backup"), []);
});

t.test("a node that is cut off takes no scheduled backup", async (t) => {
  const { restic, backups, deps, time, statusOf } = await createBackedUpNode(t);
  await backups.runDue(options);
  deps.catchUp = () => Promise.reject(new Error("no quorum"));
  time.nowMs += dayMs;
  await backups.runDue(options);
  t.match(statusOf("data")?.failure?.error, "no quorum");
  t.strictSame(restic.callsOf("backup"), []);
});

t.test("a node that does not find the cluster's repository creates none", async (t) => {
  const { restic, backups } = await createBackedUpNode(t);
  restic.on("cat", failAsAbsent);
  await t.rejects(backups.backUp("data", { ...options, init: true }), /does not find the cluster/);
  t.strictSame(restic.callsOf("init"), []);
});

t.test("a live backup ends when an import locks the volume", async (t) => {
  const { a, backups, world, settle, statusOf } = await createBackedUpNode(t);
  const lock = { id: "1", holder: a.id, nodes: [a.id], volumes: ["data"], purpose: "imported" };
  const report = () => {
    world.submit({ kind: "lock_volumes", lock });
    settle();
  };
  await t.rejects(backups.backUp("data", { ...options, report }), /replaced or lost meanwhile/);
  t.equal(statusOf("data")?.success, undefined);
});

t.test("a result for data that was replaced meanwhile is an error", async (t) => {
  const { backups, deps, statusOf } = await createBackedUpNode(t);
  await backups.runDue(options);
  const current = statusOf("data");
  assert(current, "the data has a status");
  const status = { ...current, lineage: "replaced" };
  await t.rejects(updateStatus(deps, { volume: "data", status }, {}, options), {
    code: "conflict",
  });
});

t.test("two changes of a status at once both last", async (t) => {
  const { backups, deps, statusOf } = await createBackedUpNode(t);
  await backups.runDue(options);
  const status = statusOf("data");
  assert(status, "the data has a status");
  const submit: typeof deps.submit = (...args) => nextTurn().then(() => deps.submit(...args));
  const changes = [{ dumpRestoredAtMs: 1 }, { sinceMs: 2 }];
  await Promise.all(
    changes.map((change) =>
      updateStatus({ ...deps, submit }, { volume: "data", status }, change, options),
    ),
  );
  t.has(statusOf("data"), { dumpRestoredAtMs: 1, sinceMs: 2 });
});

t.test("a request reports each failure, and is refused while backups are paused", async (t) => {
  const { restic, backups, deps, world, settle } = await createBackedUpNode(t);
  const context = { ...deps, backups: serveBackups(deps, async () => backups) };
  const backUp = (volume: string, body = {}) =>
    Array.fromAsync(
      backUpVolume(context, { ...options, params: { volume }, query: {}, body, author: "" }),
    );
  const backUpAll = () => Array.fromAsync(backUpAllData(context, options));
  restic.on("cat", fail("timeout"));
  await t.rejects(backUp("data"), /timeout/);
  await t.rejects(backUp("data", { node: "b" }), /has no data on b/);
  await t.rejects(backUp("/other"), /does not cover it/);
  const warnings = (await backUpAll()).flatMap(({ warning }) => warning ?? []);
  matchWhole(t, warnings, [/timeout/, /timeout/]);

  const { clusterBackup } = world.state;
  assert(clusterBackup, "the backup is configured");
  world.state = { ...world.state, clusterBackup: { ...clusterBackup, isPaused: true } };
  settle();
  await t.rejects(backUp("data"), /--resume/);
  await t.rejects(backUpAll(), /--resume/);
});

t.test("a host path that contains the node's keys or the repository is refused", async (t) => {
  const { deps, root } = await createBackedUpNode(t);
  for (const path of [deps.dataDirectory, root])
    await t.rejects(
      resolveHostPath(deps, { path, repository: `${root}/backups` }, options),
      /no application data/,
    );
});

t.test("nothing is deleted from a repository that is damaged or incomplete", async (t) => {
  const { restic, backups, deps, spec, backup, statusOf } = await createBackedUpNode(t);
  await backups.backUp("data", options);
  const status = statusOf("data");
  assert(status, "a backup records its status");
  const maintenance = {
    spec,
    status,
    readResults: () => ({}),
    findExpired: () => [backup.id],
    record: async () => undefined,
  };
  const maintain = async () => (await runMaintenance(deps, maintenance, options))?.error;
  const snapshots = [{ id: storedId, ...toSnapshotLabels(backup) }];
  t.match(await maintain(), "has disappeared");
  restic.setSnapshots(snapshots, "0000000b");
  t.match(await maintain(), "cannot be read");
  restic.setSnapshots(snapshots);
  restic.on("check", fail("damaged pack"));
  t.match(await maintain(), "damaged pack");
  t.strictSame(restic.callsOf("forget"), []);
  restic.on("check", "true");
  t.equal(await maintain(), undefined);
  t.strictSame(restic.callsOf("forget"), [`forget ${backup.id}`]);
});

t.test("a node leaves the maintenance of the cluster's repository to the leader", async (t) => {
  const { restic, backups, deps, world } = await createBackedUpNode(t);
  await backups.backUp("data", options);
  const before = restic.callsOf("");
  await maintainRepository(deps, volumeBackups(world.state), options);
  t.strictSame(restic.callsOf(""), before);
});

t.test("a request for lost data names the loss", async (t) => {
  const { a, restic, backups, deps, world, settle, hostPath } = await createBackedUpNode(t);
  const context = { ...deps, backups: serveBackups(deps, async () => backups) };
  a.store.probe = async () => undefined;
  for (const name of ["data", hostPath])
    world.submit({ kind: "mark_storage", name, nodeId: a.id, isMissing: true });
  settle();
  const request = { ...options, params: { volume: "data" }, query: {}, body: {}, author: "" };
  const loss = /has disappeared from a/;
  await t.rejects(Array.fromAsync(backUpVolume(context, request)), loss);
  const steps = await Array.fromAsync(backUpAllData(context, options));
  const warnings = steps.flatMap(({ warning }) => warning ?? []);
  matchWhole(t, warnings, [loss, loss]);
  t.strictSame(restic.callsOf("backup"), []);
});

t.test("no schedule runs while backups are paused, or before the node has settled", async (t) => {
  const { deps, world } = await createBackedUpNode(t);
  const { clusterBackup } = world.state;
  assert(clusterBackup, "the backup is configured");
  const takeRuns = t.capture(NodeBackups.prototype, "runDue");
  const runsWith = async (changed: Partial<typeof deps>) => {
    const feature = startBackups({ ...deps, isSettled: new Cell(true), ...changed });
    await nextTurn();
    await feature[Symbol.asyncDispose]();
    return takeRuns().length > 0;
  };
  const paused = { ...world.state, clusterBackup: { ...clusterBackup, isPaused: true as const } };
  t.ok(await runsWith({}));
  t.notOk(await runsWith({ state: new Cell(paused) }));
  t.notOk(await runsWith({ isSettled: new Cell(false) }));
});

t.test("a repository is checked, but not pruned, until a day after a step", async (t) => {
  const { restic, backups, deps, spec, backup, statusOf, time } = await createBackedUpNode(t);
  await backups.backUp("data", options);
  const status = statusOf("data");
  assert(status, "a backup records its status");
  restic.setSnapshots([{ id: storedId, ...toSnapshotLabels(backup) }]);
  let monotonicMs = 0;
  const expiryClock = new ClockGuard({ now: () => time.nowMs, monotonic: () => monotonicMs });
  const maintenance = {
    spec,
    status,
    readResults: () => ({}),
    findExpired: () => [backup.id],
    record: async () => undefined,
  };
  time.nowMs += 60 * dayMs;
  await runMaintenance({ ...deps, expiryClock }, maintenance, options);
  t.equal(restic.callsOf("check").length, 1);
  t.strictSame(restic.callsOf("forget"), []);
  time.nowMs += dayMs;
  monotonicMs += dayMs;
  await runMaintenance({ ...deps, expiryClock }, maintenance, options);
  t.strictSame(restic.callsOf("forget"), [`forget ${backup.id}`]);
});

t.test("a backup that is dated in the future counts as overdue until the next", async (t) => {
  const { backups, spec, statusOf, time } = await createBackedUpNode(t);
  time.nowMs += 365 * dayMs;
  await backups.backUp("data", options);
  time.nowMs -= 365 * dayMs;
  t.ok(isOverdue(spec, statusOf("data"), time.nowMs));
  await backups.backUp("data", options);
  t.notOk(isOverdue(spec, statusOf("data"), time.nowMs));
});
