import { linkSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import type { StorageState } from "../../../src/agent/runtime/index.ts";
import { serveBackups } from "../../../src/features/backups/io/backup-peers.ts";
import { listBackups, restoreBackup } from "../../../src/features/backups/io/backup-requests.ts";
import type { RestoreRequest } from "../../../src/features/backups/io/download.ts";
import { inspectData, inspectOwnData } from "../../../src/features/backups/io/inspect-data.ts";
import { measureContent } from "../../../src/features/backups/io/measure-content.ts";
import { manifestName } from "../../../src/features/backups/io/snapshot-layout.ts";
import { toSnapshotLabels } from "../../../src/features/backups/volume-snapshot.ts";
import { assert, Cell } from "../../../src/lib/index.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { template } from "../../builders.ts";
import { withPool } from "../services/pool.ts";
import { createBackedUpNode, options } from "./backed-up-node.ts";
import { limitFreeSpace } from "./free-space.ts";
import { fail, print } from "./scripted-restic.ts";

const writeRows = 'mkdir "$target/data"; printf saved >"$target/data/rows"';
const readRows = (directory: string) => readFileSync(`${directory}/rows`, "utf8");

async function arrange(t: Test) {
  const node = await createBackedUpNode(t);
  const { restic, backups, backup, spec, deps } = node;
  restic.on("restore", writeRows);
  const context = { ...deps, backups: serveBackups(deps, async () => backups) };
  const request = { ...options, params: { volume: "data" }, query: {}, body: {}, author: "" };
  return {
    ...node,
    restore: (volume: string, fields: Partial<RestoreRequest> = {}) =>
      backups.restore(
        { volume, access: spec, backup, replace: true, author: "", ...fields },
        options,
      ),
    requestRestore: (body: object) => Array.fromAsync(restoreBackup(context, { ...request, body })),
    requestList: (within: string[]) => listBackups(context, { ...request, within }),
  };
}

t.test("no download begins without room, with or without present data", async (t) => {
  const { restic, restore, backup, hostPath, root } = await arrange(t);
  limitFreeSpace(t, 2 ** 30);
  const large = { ...backup, bytes: 2 ** 30, diskBytes: 2 ** 30 };
  for (const [name, replace] of [
    ["data", true],
    [hostPath, true],
    [`${root}/new`, false],
  ] as const)
    await t.rejects(restore(name, { backup: large, replace }), /needs 1 GiB.*Free some space.$/);
  t.strictSame(restic.callsOf("restore"), []);
  await t.resolves(restore(hostPath, { backup: { ...large, diskBytes: 4096 } }), "holes take none");
});

t.test("holes and further hard links count in the size of data, but take no room", async (t) => {
  const { mountpoint } = await arrange(t);
  writeFileSync(`${mountpoint}/rows`, Buffer.alloc(2 ** 20, 1));
  truncateSync(`${mountpoint}/rows`, 2 ** 30);
  linkSync(`${mountpoint}/rows`, `${mountpoint}/same`);
  const { bytes, diskBytes } = await measureContent(mountpoint, options);
  t.equal(bytes, 2 ** 31);
  t.ok(diskBytes < 2 ** 21, `${diskBytes} bytes`);
});

t.test("a download that fails leaves the present files, and nothing else", async (t) => {
  const { restic, restore, root, hostPath, mountpoint, world } = await arrange(t);
  restic.on("restore", `${writeRows}; ${fail("bad checksum")}`);
  for (const name of ["data", hostPath]) await t.rejects(restore(name), /bad checksum/);
  t.strictSame([mountpoint, hostPath].map(readRows), ["present", "present"]);
  t.strictSame(readdirSync(root).sort(), ["host", "volume"]);
  t.equal(world.state.volumeLocks, undefined);
});

t.test("a new volume whose download fails stays incomplete", async (t) => {
  const { a, restic, restore, mountpoint } = await arrange(t);
  const { create } = a.store;
  a.store.create = async (...args) => ({ ...(await create(...args)), mountpoint });
  restic.on("restore", fail("bad checksum"));
  await t.rejects(restore("copy", { replace: false }), /bad checksum/);
  t.ok(a.local.isIncomplete("copy"));
});

t.test("a snapshot that is not one directory of its own replaces nothing", async (t) => {
  const { restic, restore, backup, hostPath, mountpoint } = await arrange(t);
  const manifest = (...paths: string[]) =>
    `${print({ parts: paths.map((path) => ({ path })) })} >${manifestName}`;
  for (const [kind, script, message] of [
    ["volume", "true", /does not hold a volume/],
    ["volume", "mkdir one two", /does not hold a volume/],
    ["volume", "touch file", /does not hold a volume/],
    ["path", `ln -s ${hostPath} link`, /does not hold a volume/],
    ["synced", manifest(".."), /does not hold a volume/],
    ["image", manifest(), /none of the anonymous volumes/],
  ] as const) {
    restic.on("restore", `cd "$target" && ${script}`);
    await t.rejects(restore("data", { backup: { ...backup, kind } }), message, script);
  }
  t.equal(readRows(mountpoint), "present");
});

t.test("a host path is not replaced without consent, or inside one in use", async (t) => {
  const { restic, restore, root, hostPath } = await arrange(t);
  writeFileSync(`${root}/file`, "");
  for (const path of [hostPath, `${root}/file`])
    await t.rejects(restore(path, { replace: false }), /is not empty/);
  await t.rejects(restore(`${hostPath}/inner`), /a directory that shop\/web uses/);
  rmSync(`${hostPath}/rows`);
  restic.on("restore", `${writeRows}; printf new >${hostPath}/rows`);
  await t.rejects(restore(hostPath, { replace: false }), /is not empty/);
  t.equal(readRows(hostPath), "new", "files that appear during the download stay too");
});

t.test("a host path that the engine does not see is not restored", async (t) => {
  const { a, restore, hostPath } = await arrange(t);
  a.store.probe = async () => undefined;
  await t.rejects(restore(hostPath), /daemon cannot see/);
});

t.test("a second restore of the same data is refused while the first runs", async (t) => {
  const { restore, hostPath } = await arrange(t);
  await Promise.all([restore(hostPath), t.rejects(restore(hostPath), /is being restored/)]);
  t.equal(readRows(hostPath), "saved");
});

t.test("a request restores nothing in a dry run, or in place of a newer backup", async (t) => {
  const { restic, requestRestore, backups, backup } = await arrange(t);
  const snapshots = [{ id: backup.id, ...toSnapshotLabels(backup) }];
  restic.setSnapshots(snapshots, "0000000b");
  await t.rejects(requestRestore({ replace: true }), /cannot be read/);
  restic.setSnapshots(snapshots);
  await requestRestore({ replace: true, dryRun: true });
  await backups.backUp("data", options);
  await t.rejects(requestRestore({ replace: true }), /last recorded backup/);
  t.strictSame(restic.callsOf("restore"), []);
  restic.on("restore", fail("bad checksum"));
  await t.rejects(requestRestore({ replace: true, id: backup.id }), /failed.*bad checksum/);
});

t.test("a listing has only the caller's backups, and fails if the repository does", async (t) => {
  const { restic, requestList, backup } = await arrange(t);
  restic.setSnapshots([{ id: backup.id, ...toSnapshotLabels(backup) }]);
  t.strictSame((await requestList(["shop"])).backups, [backup]);
  t.strictSame((await requestList(["blog"])).backups, []);
  restic.on("snapshots", fail("timeout"));
  await t.rejects(requestList(["shop"]), /cannot list the backups.*timeout/);
});

t.test("a rehearsal does not restore onto a file server", async (t) => {
  const { restore, world, settle } = await arrange(t);
  world.put({
    name: "files",
    template: template({ mounts: [{ ...volume("nfs"), isShared: true }] }),
  });
  const { clusterBackup } = world.state;
  assert(clusterBackup, "the backup is configured");
  world.state = {
    ...world.state,
    clusterBackup: { ...clusterBackup, isPaused: true, isRehearsal: true },
  };
  settle();
  await t.rejects(restore("nfs"), /the original cluster may still use/);
});

t.test("a restic that is too old opens no repository, and begins no restore", async (t) => {
  const { restic, restore } = await arrange(t);
  writeFileSync(`${restic.address}/restic`, "#!/bin/sh\necho restic 0.13.1");
  await t.rejects(restic.repository.open(options), /0\.13\.1 is too old/);
  await t.rejects(restore("data"), /^On a, restic 0\.13\.1 is too old/);
});

t.test("a node says what is on its disk, whatever the record says", async (t) => {
  const { a, deps, backups, hostPath } = await arrange(t);
  const context = { ...deps, backups: serveBackups(deps, async () => backups) };
  const inspect = async (found: StorageState | undefined | Error, name = hostPath) => {
    a.store.probe = async () => {
      if (found instanceof Error) throw found;
      return found;
    };
    const { data } = await inspectData(context, { ...options, body: { names: [name] } });
    return data[0]?.status;
  };
  t.equal(await inspect({ identity: hostPath }), "present");
  t.equal(await inspect(undefined), "missing");
  t.equal(await inspect({ identity: hostPath, isEmpty: true }), "present", "a task has emptied it");
  t.equal(await inspect({ identity: hostPath, isSuperseded: true }), "other", "it has other files");
  t.equal(await inspect(new Error("the engine is down")), undefined);
  await a.local.markIncomplete("data");
  t.equal(await inspect({ identity: "data" }, "data"), "missing", "a restore was interrupted");
});

t.test("a pooled volume never counts as missing, since a standby may be newer", async (t) => {
  const { a, deps, world } = await arrange(t);
  a.store.probe = async () => undefined;
  const inspect = (state: ClusterState) =>
    inspectOwnData({ ...deps, state: new Cell(state) }, "data", options);
  t.equal(await inspect(world.state), "missing");
  t.equal(await inspect(withPool(world.state, "shop", "data")), "other");
});
