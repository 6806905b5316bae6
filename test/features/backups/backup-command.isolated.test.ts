import { writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import type { ContainerPathStat } from "../../../src/agent/runtime/container-files.ts";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { type MemoryCommand, MemorySession } from "../../../src/agent/runtime/memory-session.ts";
import { backUpAllData } from "../../../src/features/backups/io/back-up-all.ts";
import { serveBackups } from "../../../src/features/backups/io/backup-peers.ts";
import { runBackupCommand } from "../../../src/features/volumes/io/databases/run-backup-command.ts";
import { assert, Cell } from "../../../src/lib/index.ts";
import type { CoverageSpec } from "../../../src/model/spec/storage/protection-spec.ts";
import { reportCoverage } from "../../../src/model/state/backups/coverage-report.ts";
import { limitPrefix } from "../../../src/model/state/backups/database-tools/shell.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { parseValid } from "../../compose/parse.ts";
import { createBackedUpNode, dayMs, options } from "./backed-up-node.ts";
import { printSummary } from "./scripted-restic.ts";

const before = { command: "make-dump", dump: "/data/dump.sql" };

/** The volume `data` holds PostgreSQL. By default, its command writes a new dump. */
async function arrange(t: Test, coverage?: CoverageSpec) {
  const node = await createBackedUpNode(t);
  const { world, settle, deps, mountpoint, time } = node;
  writeFileSync(`${mountpoint}/PG_VERSION`, "15");
  const deploy = (changes: Parameters<typeof world.put>[0]) => {
    const [service] = world.state.services.values();
    world.put({ ...service?.spec, ...changes });
    settle();
  };
  if (coverage) deploy({ volumes: { data: { coverage } } });
  const engine = {
    isRunning: true,
    dump: undefined as ContainerPathStat | undefined,
    commands: [] as (readonly string[])[],
    program: (command: MemoryCommand) => {
      engine.dump = { kind: "file", bytes: 1, modifiedAt: String(engine.commands.length) };
      time.nowMs += 1_000;
      command.exit(0);
    },
  };
  const toContainer = (taskId: Container["taskId"]): Container => {
    const state = { kind: "running", startedAtMs: 0 } as const;
    return { id: taskId, taskId, labels: {}, state, endpoints: [], hostPorts: [] };
  };
  Object.assign(deps.runtime, {
    list: async () => (engine.isRunning ? [...world.state.tasks.keys()].map(toContainer) : []),
    files: { stat: async () => engine.dump },
    openExec: async (...[, request, { signal }]: Parameters<typeof deps.runtime.openExec>) => {
      engine.commands.push(request.argv);
      return new MemorySession(request, engine.program, signal);
    },
  });
  const row = () => {
    const rows = reportCoverage(world.state, world.observations, time.nowMs);
    return rows.find(({ name }) => name === "data");
  };
  return { ...node, engine, deploy, row };
}

t.test("a backup names its dump, and has the time at which the command began", async (t) => {
  const { backups, restic, engine, time, statusOf } = await arrange(t, { before });
  const startMs = time.nowMs;
  await backups.backUp("data", options);
  t.strictSame(engine.commands, [["/bin/sh", "-ec", "make-dump"]]);
  t.match(
    restic.callsOf("backup")[0],
    /database=postgres.*task=shop%2Fweb.*dump=%2Fdata%2Fdump.sql/,
  );
  t.equal(statusOf("data")?.success?.atMs, startMs);
});

t.test("a backup records the size and the limit of its dump, and a sharp drop", async (t) => {
  const { backups, restic, engine, statusOf, row } = await arrange(t, { before });
  for (const bytes of [50_000, 400]) {
    engine.program = (command) => {
      engine.dump = { kind: "file", bytes, modifiedAt: String(bytes) };
      void command.print("stdout", `${limitPrefix}Partial.\n`).then(() => command.exit(0));
    };
    await backups.backUp("data", options);
  }
  t.match(restic.callsOf("backup")[0], /limit=Partial\..*dumpBytes=50000/);
  t.has(statusOf("data")?.drop, { bytes: 50_000, isDump: true });
  t.match(row()?.note, /has shrunk sharply/);
});

t.test("a command that does not deliver a new dump fails the backup", async (t) => {
  const { backups, restic, engine, row } = await arrange(t, {
    before: { ...before, timeoutMs: 20 },
  });
  const backUp = () => backups.backUp("data", options);
  engine.program = (command) =>
    void command.print("stderr", "no such role").then(() => command.exit(2));
  await t.rejects(backUp(), /in shop\/web failed.*status 2.*no such role/);
  t.equal(row()?.state, "failing");

  let closed: AbortSignal | undefined;
  engine.program = (command) => {
    closed = command.closed;
  };
  await t.rejects(backUp(), /did not finish within 20ms/);
  t.equal(closed?.aborted, true, "the command is ended");

  engine.program = (command) => command.exit(0);
  await t.rejects(backUp(), /did not write the file/, "missing");
  engine.dump = { kind: "file", bytes: 9, modifiedAt: "yesterday" };
  await t.rejects(backUp(), /did not write the file/, "left from an earlier run");
  engine.program = (command) => {
    engine.dump = { kind: "file", bytes: 0, modifiedAt: "today" };
    command.exit(0);
  };
  await t.rejects(backUp(), /left the dump .* empty/);

  engine.isRunning = false;
  await t.rejects(backUp(), /web is not running/);
  t.strictSame(restic.callsOf("backup"), []);
});

t.test("a command does not run in a task that is left from a privileged revision", async (t) => {
  const { deps, engine, world } = await arrange(t);
  const [service] = world.state.services.values();
  assert(service, "the service is deployed");
  // The running task mounts a host path. Its successor does not, but has not started yet.
  const mounts = service.spec.template.mounts.filter(({ kind }) => kind === "volume");
  const template = { ...service.spec.template, mounts };
  world.put({ ...service.spec, template, volumes: { data: { coverage: { before } } } });
  const member = volumeBackups(world.state).find(({ name }) => name === "data");
  assert(member, "the volume is backed up");
  const running = runBackupCommand(
    { ...deps, state: new Cell(world.state) },
    member,
    before,
    options,
  );
  await t.rejects(running, /cannot run. An earlier revision.*has access outside/);
  t.strictSame(engine.commands, []);
});

t.test("a command does not run anywhere else if its container lacks the volume", async (t) => {
  const { backups, engine } = await arrange(t, { before: { ...before, container: "other" } });
  await t.rejects(backups.backUp("data", options), /cannot run. other does not mount the volume/);
  t.strictSame(engine.commands, []);
});

t.test("a stopped service is backed up as it is, without its outdated dump", async (t) => {
  const { backups, restic, engine, deploy, row } = await arrange(t, { before });
  deploy({ isStopped: true });
  await backups.backUp("data", options);
  t.strictSame(engine.commands, []);
  t.has(row(), { state: "backed_up", method: "stopped" });
  t.notMatch(restic.callsOf("backup")[0], /dump=/);
});

t.test("a backup is discarded if its service starts after the command was skipped", async (t) => {
  const { backups, restic, deploy } = await arrange(t, { before });
  deploy({ isStopped: true });
  restic.on("backup", printSummary);
  const report = ({ step }: { step: string }) => {
    if (step === "uploading") deploy({ isStopped: undefined });
  };
  await t.rejects(backups.backUp("data", { ...options, report }), /its command has not run/);
  t.equal(restic.callsOf("forget").length, 1);
});

t.test("after a restore, only a requested backup replaces the dump within a day", async (t) => {
  const { backups, restic, engine, backup, spec, time, deploy, statusOf, deps, row } =
    await arrange(t);
  deploy({ volumes: { data: { coverage: { before, cron: "@hourly" } } } });
  const command = { task: "shop/web", dump: before.dump };
  restic.on("restore", 'mkdir -p "$target/_data"; echo 1 >"$target/_data/dump.sql"');
  const request = { volume: "data", access: spec, replace: true, author: "" };
  const restore = () => backups.restore({ ...request, backup: { ...backup, command } }, options);
  const countCommandsAfter = async (ms: number) => {
    engine.commands.length = 0;
    time.nowMs += ms;
    await backups.runDue(options);
    return engine.commands.length;
  };
  await restore();
  t.match(row()?.note, /waits until its restored dump is loaded/);
  const context = { ...deps, backups: serveBackups(deps, async () => backups) };
  const steps = await Array.fromAsync(backUpAllData(context, options));
  const failure = steps.find(({ step }) => step === "failed");
  t.match(failure?.warning, /data was not backed up.*skein volume backup data/);
  t.equal(await countCommandsAfter(dayMs / 2), 0, "the schedule waits");
  await backups.backUp("data", options);
  t.equal(statusOf("data")?.dumpRestoredAtMs, undefined, "a request ends the wait");
  await restore();
  t.equal(await countCommandsAfter(dayMs), 1, "so does a day");
});

t.test("a scheduled backup waits two minutes for the pool that its volume asks for", async (t) => {
  const { backups, restic, time, deploy, world, deps } = await arrange(t);
  Object.assign(deps.clock, { monotonic: () => time.nowMs });
  restic.on("backup", printSummary);
  const [service] = world.state.services.values();
  const { replication } =
    parseValid(
      "services: {db: {image: db, volumes: ['data:/data']}}\nvolumes: {data: {x-copies: 1}}",
    ).services.flatMap(({ volumes = {} }) => Object.values(volumes))[0] ?? {};
  const data = { ...service?.spec.volumes?.["data"], coverage: { cron: "@hourly" } };
  deploy({ volumes: { data } });
  await backups.runDue(options);
  const before = restic.callsOf("backup").length;
  deploy({ volumes: { data: { ...data, replication } } });
  const countBackupsAfter = async (ms: number) => {
    time.nowMs += ms;
    await backups.runDue(options);
    return restic.callsOf("backup").length - before;
  };
  t.equal(await countBackupsAfter(dayMs), 0, "it is due, and waits");
  t.equal(await countBackupsAfter(119_000), 0);
  t.equal(await countBackupsAfter(1_000), 1, "without a pool, it runs all the same");
});

t.test("the backup of a sibling does not replace a restored dump", async (t) => {
  const { backups, restic, engine, backup, spec, world, settle, hostPath } = await arrange(t, {
    before,
  });
  // Without `stops`, the host path is in the volume's batch.
  world.submit(update({ kind: "cover", rules: [{ name: hostPath }] }));
  settle();
  restic.on("restore", 'mkdir -p "$target/_data"; echo 1 >"$target/_data/dump.sql"');
  const restored = { ...backup, command: { task: "shop/web", dump: before.dump } };
  const request = { volume: "data", access: spec, replace: true, author: "", backup: restored };
  await backups.restore(request, options);
  await t.rejects(backups.backUp(hostPath, options), /dump that was restored to data/);
  t.strictSame(engine.commands, []);
});

t.test("with `stop`, the command runs before the tasks stop", async (t) => {
  const { backups } = await arrange(t, { before, stops: true });
  const steps: string[] = [];
  await backups.backUp("data", { ...options, report: ({ step }) => steps.push(step) });
  t.strictSame(steps.slice(0, 3), ["dumping", "stopping", "uploading"]);
});
