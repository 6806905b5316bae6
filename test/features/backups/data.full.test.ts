import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import t, { type Test } from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { runClusterBackups } from "../../../src/automation/cluster-backup/io/back-up-cluster.ts";
import { runRestore } from "../../../src/cli/commands/cluster/repository-restore.ts";
import { prepareVolumes } from "../../../src/client/backup/rebuild/prepare-volumes.ts";
import { readState } from "../../../src/client/backup/rebuild/read-state.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import { parseVolumeBackups } from "../../../src/features/backups/volume-snapshot.ts";
import { assert, Cell, CodedError, whenCell } from "../../../src/lib/index.ts";
import { findLinkGuard } from "../../../src/lib/io/link-guard.ts";
import { runProgram } from "../../../src/lib/io/run-program.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import type { ClusterBackupCommand } from "../../../src/model/state/backups/cluster-backup.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { trustClock } from "../../trusted-clock.ts";
import { archiveOf, createVolumeFixture } from "../volumes/volume-fixture.ts";

const timeout = 600_000;
const needsRestic = { skip: !isInstalled("restic") && "needs restic", timeout };
const options = { signal: new AbortController().signal, report: () => undefined };
t.setTimeout(timeout);

/** A service with these mounts, in a cluster whose backup includes `name`. */
async function arrange(t: Test, name: string, mounts: MountSpec[]) {
  const time = { nowMs: Date.parse("2024-01-01T00:30Z") };
  const clock = { ...systemClock, now: () => time.nowMs };
  const { a, world, settle } = await createVolumeFixture(
    t,
    { template: template({ mounts }) },
    clock,
  );
  const probe = a.store.probe.bind(a.store);
  a.store.probe = async (source, probing) =>
    source.startsWith("/") && existsSync(source)
      ? { identity: source }
      : await probe(source, probing);
  const address = shortDirectory(t);
  const repository = new Repository({ address, secret: "password", clock });
  const lock = async () => new AsyncDisposableStack();
  const repositoryId = await repository.ensure({ knownId: undefined, lock }, options);
  const spec = { ...defaultBackup, cron: "@yearly", repository: address, secret: "key" };
  const status = {
    lineage: "state",
    cluster: world.state.clusterId,
    repository: address,
    repositoryId,
    sinceMs: 0,
    index: 1,
  };
  const changes: ClusterBackupCommand["change"][] = [
    { kind: "configure", spec },
    { kind: "record", status },
    { kind: "cover", isOn: true, rules: [{ name }] },
  ];
  world.submit(putSecret("key"));
  for (const change of changes) world.submit({ kind: "update_cluster_backup", change });
  for (const path of mounts.flatMap(({ kind, source = "" }) => (kind === "bind" ? source : [])))
    world.submit({ kind: "mark_storage", name: path, nodeId: a.id, isMissing: false });
  settle();
  const { context, local, fillVolume } = a;
  const readSecret = async () => Buffer.from("password");
  const deps = {
    ...context,
    local,
    fillVolume,
    voters: () => [],
    readSecret,
    expiryClock: trustClock(context.clock),
  };
  const backups = new NodeBackups(deps);
  const restore = async (volume: string, replace: boolean) => {
    const [backup] = parseVolumeBackups(await repository.snapshots({}, options));
    assert(backup, "a backup was taken");
    await backups.restore({ volume, access: spec, backup, replace, author: "test" }, options);
  };
  const success = () => volumeBackups(world.state)[0]?.status?.success;
  return { a, world, time, repository, deps, backups, restore, success };
}

/** Runs the leader until it has saved a state without services, and has pruned the repository. */
async function runLeader({ world, deps, time }: Awaited<ReturnType<typeof arrange>>) {
  const { clusterId, index } = world.state;
  const content = {
    clusterId,
    index,
    takenAt: "",
    isConfirmed: true,
    services: [],
    storage: [],
    quotas: {},
    maxVoters: null,
  };
  const call = async (route: string) => {
    if (route === "backup") return content;
    if (route === "listValues" || route === "listOwners") return [];
    if (route === "backupHttps") return {};
    throw new CodedError("not_found", `The state has nothing for ${route}.`);
  };
  await deps.submit({ kind: "update_cluster_backup", change: { kind: "request" } }, options);
  await using _leader = runClusterBackups({
    ...deps,
    isLeader: new Cell(true),
    client: { call } as unknown as ApiClient,
    exportImage: () => Promise.reject(new Error("The state has no images.")),
  });
  await whenCell(
    deps.state,
    ({ clusterBackup }) => {
      const { failure, check, prune } = clusterBackup?.status ?? {};
      return (failure ?? check?.error) !== undefined || prune?.atMs === time.nowMs;
    },
    options,
  );
  return world.state.clusterBackup?.status;
}

t.test("a host path is backed up soon, and no link leads out of it", needsRestic, async (t) => {
  const root = shortDirectory(t);
  const [data, inner, outside] = [`${root}/data`, `${root}/data/inner`, `${root}/outside`];
  for (const path of [inner, outside]) mkdirSync(path, { recursive: true });
  writeFileSync(`${inner}/rows`, "saved");
  writeFileSync(`${outside}/other`, "of the host");
  const mounts = [data, inner].map(
    (source): MountSpec => ({ kind: "bind", source, target: source, readOnly: false }),
  );
  const { time, backups, restore, success } = await arrange(t, data, mounts);
  await backups.runDue(options);
  t.equal(success(), undefined);
  time.nowMs += 60_000;
  await backups.runDue(options);
  t.has(success(), { atMs: time.nowMs, isLive: true });

  rmSync(inner, { recursive: true });
  symlinkSync(outside, inner);
  time.nowMs += 60_000;
  await t.rejects(backups.backUp(data, options), /inner is behind a symbolic link/);
  t.equal(success()?.bytes, 0, "the link was not followed");
  await t.rejects(restore(data, false), /is not empty/);
  await restore(data, true);
  t.equal(readFileSync(`${inner}/rows`, "utf8"), "saved");
  t.strictSame(readdirSync(outside), ["other"]);
  t.strictSame(readdirSync(root).sort(), ["data", "outside"], "nothing is left behind");
});

t.test("a file server's volume is backed up through the engine", needsRestic, async (t) => {
  const driver = { name: "local", options: { type: "nfs", device: ":/export" } };
  const mount: MountSpec = {
    kind: "volume",
    source: "nfs",
    target: "/nfs",
    readOnly: false,
    driver,
  };
  const { a, backups, restore, success } = await arrange(t, "nfs", [mount]);
  await a.store.create({ name: "nfs", options: driver.options }, options);
  a.files.set("nfs", await archiveOf("on the server"));
  await backups.backUp("nfs", options);
  t.has(success(), { isLive: true });
  await t.rejects(restore("nfs", true), /Delete them at their source/);
  await restore("copy", false);
  t.match(a.files.get("copy")?.toString(), "on the server");
});

const needsRoot = { skip: process.getuid?.() !== 0 && "needs root" };

t.test("under the link guard, a link can be read but not followed", needsRoot, async (t) => {
  const [data, outside] = [shortDirectory(t), shortDirectory(t)];
  symlinkSync(outside, `${data}/link`);
  const guard = await findLinkGuard([data], options);
  t.match(await runProgram([...guard, "readlink", `${data}/link`], options), outside);
  await t.rejects(runProgram([...guard, "ls", `${data}/link/`], options), /symbolic links/);
});

t.test("the leader deletes the expired backups of covered data", needsRestic, async (t) => {
  const source = shortDirectory(t);
  writeFileSync(`${source}/rows`, "saved");
  const cluster = await arrange(t, source, [
    { kind: "bind", source, target: "/d", readOnly: false },
  ]);
  const { time, backups, repository, success } = cluster;
  const ids = [];
  for (let i = 0; i < 4; i += 1) {
    time.nowMs += defaultBackup.keepMs;
    await backups.backUp(source, options);
    ids.push(success()?.id);
  }
  t.has(await runLeader(cluster), { failure: undefined, prune: { error: undefined } });
  const kept = parseVolumeBackups(await repository.snapshots({}, options));
  t.strictSame(
    kept.map(({ id }) => id),
    ids.slice(1),
  );
});

t.test("a rebuild reports the backup of shared storage", needsRestic, async (t) => {
  const driver = { name: "local", options: { type: "nfs", device: ":/export" } };
  const cluster = await arrange(t, "files", [
    { kind: "volume", source: "files", target: "/d", readOnly: false, driver },
  ]);
  const { a, time, backups, repository, success } = cluster;
  await a.store.create({ name: "files", options: driver.options }, options);
  a.files.set("files", await archiveOf("saved"));
  await backups.runDue(options);
  await runLeader(cluster);
  time.nowMs += 60_000;
  await backups.backUp("files", options);

  const saved = await readState({ ...options, note: () => undefined }, repository, {});
  const request = {
    content: saved.content,
    given: { from: repository.address, credentials: "password" },
    target: { storage: [], nodes: [], disks: [] },
    untilMs: undefined,
  };
  const plan = await prepareVolumes(saved, request, options);
  t.strictSame(
    plan.sharedBackups.map(({ id }) => id),
    [success()?.id],
  );
  t.strictSame(plan.unrecorded, [], "a backup after the state's does not stop the rebuild");
  const other = await prepareVolumes(saved, { ...request, namespace: "blog" }, options);
  t.strictSame(other.sharedBackups, [], "another namespace does not miss it");

  const notes: string[] = [];
  const session = {
    ...options,
    client: { call: async () => saved.content },
    note: (text: string) => notes.push(text),
  };
  const otherSteps = {
    attachments: { storeImages: async () => undefined },
    state: { store: async () => [] },
  };
  const restore = { ...request, ...otherSteps, volumes: plan, shortfalls: [] };
  await t.rejects(runRestore(session as never, restore as never), /restored, except for files/);
  t.match(notes[0], `--snapshot ${success()?.id}`);
});
