import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { buffer } from "node:stream/consumers";
import t, { type Test } from "tap";
import { pack } from "tar-stream";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { type MemoryCommand, MemorySession } from "../../../src/agent/runtime/memory-session.ts";
import { openExport } from "../../../src/features/volumes/io/databases/open-export.ts";
import { maxWholeBytes } from "../../../src/features/volumes/io/databases/sqlite-overlay.ts";
import { runVolumes } from "../../../src/features/volumes/io/start-volumes.ts";
import { assert, nodeId } from "../../../src/lib/index.ts";
import type { CoverageSpec } from "../../../src/model/spec/storage/protection-spec.ts";
import { reportCoverage } from "../../../src/model/state/backups/coverage-report.ts";
import { redisSaveHook } from "../../../src/model/state/backups/database-tools/redis.ts";
import { stagedCopiesPath } from "../../../src/node/paths.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { until } from "../../until.ts";
import { FakePauses } from "../volumes/fake-pauses.ts";
import { archiveOf } from "../volumes/volume-fixture.ts";
import { createBackedUpNode, options } from "./backed-up-node.ts";
import { limitFreeSpace } from "./free-space.ts";
import { printSummary, storedId } from "./scripted-restic.ts";

/**
 * The volume `data` holds PostgreSQL, whose log is in a host path. Their `rows` say when they were
 * last written, and a backup notes what it has read there.
 */
async function arrange(t: Test) {
  const node = await createBackedUpNode(t);
  const { world, settle, deps, mountpoint, hostPath, restic, time } = node;
  writeFileSync(`${mountpoint}/PG_VERSION`, "15");
  world.submit(update({ kind: "cover", rules: [{ name: hostPath }] }));
  settle();
  const deploy = (changes: { coverage?: CoverageSpec; image?: string; isStopped?: true }) => {
    const [service] = world.state.services.values();
    assert(service, "the service is deployed");
    const { coverage, image = service.spec.template.image, isStopped } = changes;
    world.put({
      ...service.spec,
      template: { ...service.spec.template, image },
      isStopped,
      ...(coverage && { volumes: { data: { coverage } } }),
    });
    settle();
  };
  const write = (text: string) => {
    for (const directory of [mountpoint, hostPath]) writeFileSync(`${directory}/rows`, `${text}\n`);
  };
  const pauses = new FakePauses();
  pauses.onPause = () => write("in the pause");
  pauses.onResume = () => write("later");
  write("earlier");
  restic.on(
    "backup",
    `for last; do :; done; cat "$last/rows" >>${restic.address}/read; ${printSummary}`,
  );
  const engine = {
    commands: [] as string[],
    exitCode: 0,
    program: (command: MemoryCommand) => command.exit(engine.exitCode),
  };
  const toContainer = (taskId: Container["taskId"]): Container => {
    const state = { kind: "running", startedAtMs: 0 } as const;
    return { id: taskId, taskId, labels: {}, state, endpoints: [], hostPorts: [] };
  };
  Object.assign(deps.runtime, {
    pauses,
    list: async () => [...world.state.tasks.keys()].map(toContainer),
    files: { stat: async () => ({ kind: "file", bytes: 999 }) },
    openExec: async (...[, request, { signal }]: Parameters<typeof deps.runtime.openExec>) => {
      engine.commands.push(request.argv.join(" "));
      return new MemorySession(request, engine.program, signal);
    },
  });
  // The delays between attempts are skipped.
  const { sleep } = deps.clock;
  deps.clock.sleep = (ms, waiting) => sleep(ms === 1_500 || ms === 3_000 ? 0 : ms, waiting);
  const listRead = () => readFileSync(`${restic.address}/read`, "utf8").trim().split("\n");
  const listMethods = () => restic.callsOf("backup").map((call) => /method=(\w+)/.exec(call)?.[1]);
  const row = () =>
    reportCoverage(world.state, world.observations, time.nowMs).find(({ name }) => name === "data");
  const backUp = () => node.backups.backUp("data", options);
  return { ...node, pauses, engine, deploy, listRead, listMethods, row, backUp };
}

t.test("all volumes of a database are copied in one pause, and uploaded after it", async (t) => {
  const { backups, pauses, listRead, listMethods, row, deps, engine } = await arrange(t);
  const report = ({ step }: { step: string }) => {
    if (step === "uploading") t.notOk(pauses.isActive, "the pause has ended");
  };
  await backups.backUp("data", { ...options, report });
  t.strictSame(listRead(), ["in the pause", "in the pause"]);
  t.strictSame(listMethods(), ["paused", "paused"]);
  t.strictSame([pauses.count, pauses.pausedIds.length, engine.commands], [1, 1, []]);
  t.has(row(), { state: "backed_up", method: "paused", note: undefined, remedy: undefined });
  t.strictSame(readdirSync(stagedCopiesPath(deps.dataDirectory)), []);
});

t.test("all files of a server are copied in the pause, however large they are", async (t) => {
  const { backUp, mountpoint, listRead } = await arrange(t);
  // Each link counts toward the size, and needs no copy of its own.
  writeFileSync(`${mountpoint}/table`, Buffer.alloc(maxWholeBytes / 64));
  for (let link = 0; link < 64; link += 1) linkSync(`${mountpoint}/table`, `${mountpoint}/${link}`);
  await backUp();
  t.strictSame(listRead(), ["in the pause", "in the pause"]);
});

t.test("the backup of a stopped database does not count as read while in use", async (t) => {
  const { backUp, deploy, listMethods } = await arrange(t);
  deploy({ isStopped: true });
  await backUp();
  t.strictSame(new Set(listMethods()), new Set(["stopped"]));
});

t.test(
  "a database is also recognized by its image, and a lone volume is otherwise not paused",
  async (t) => {
    const { backUp, deploy, mountpoint, listMethods, world, hostPath } = await arrange(t);
    rmSync(`${mountpoint}/PG_VERSION`);
    world.submit(update({ kind: "cover", rules: [{ name: hostPath, isOff: true }] }));
    deploy({});
    await backUp();
    deploy({ image: "redis:8" });
    await backUp();
    t.strictSame(listMethods(), ["live", "paused"]);
  },
);

t.test("Redis saves before it is copied, or the copy fails", async (t) => {
  const { a, backUp, deploy, mountpoint, engine, pauses, restic } = await arrange(t);
  rmSync(`${mountpoint}/PG_VERSION`);
  deploy({ image: "valkey/valkey:9" });
  engine.exitCode = 1;
  const refusal = /did not save them. Start it with `--appendonly yes`/;
  await t.rejects(backUp(), refusal);
  await t.rejects(openExport(a.context, a.local, "data", options), refusal);
  t.strictSame([pauses.count, restic.callsOf("backup")], [0, []]);
  engine.exitCode = 0;
  await backUp();
  t.match(engine.commands.at(-1), /bgsave/);
  engine.exitCode = 1;
  deploy({ image: "valkey/valkey:9", coverage: { acceptsLive: true } });
  await t.resolves(openExport(a.context, a.local, "data", options), "`live` declines it");
});

t.test("a Redis with a log, a Sentinel and a cache are not asked to save", async (t) => {
  const needsSave = (...command: string[]) =>
    redisSaveHook(template({ image: "redis:8", command })) !== undefined;
  t.ok(needsSave("redis-server", "--appendonly", "no"));
  t.notOk(needsSave("redis-server", "--appendonly", "yes"));
  t.notOk(needsSave("sh", "-c", "exec redis-server --appendonly yes"));
  t.notOk(needsSave("redis-server", "/etc/s.conf", "--sentinel"));
  t.notOk(needsSave("redis-server", "--save", ""));
});

t.test("the other volume of an application with SQLite is copied in the same pause", async (t) => {
  const { backUp, mountpoint, listRead } = await arrange(t);
  rmSync(`${mountpoint}/PG_VERSION`);
  writeFileSync(`${mountpoint}/app.db`, "SQLite format 3\0");
  await backUp();
  t.strictSame(listRead().sort(), ["in the pause", "in the pause"]);
});

t.test("`live` declines the pause, also for the database's other volumes", async (t) => {
  const { backUp, deploy, pauses, row } = await arrange(t);
  deploy({ image: "postgres:17", coverage: { acceptsLive: true } });
  await backUp();
  t.equal(pauses.count, 0);
  t.has(row(), { state: "backed_up", method: "live", remedy: undefined });
});

t.test("a volume with a command gets the copy too, but does not need it", async (t) => {
  const { backUp, deploy, pauses, listMethods, engine, row } = await arrange(t);
  deploy({ coverage: { before: { command: ["make-dump"], dump: "/data/dump.sql" } } });
  await backUp();
  pauses.isPossible = false;
  await backUp();
  t.strictSame(listMethods(), ["paused", "paused", "live", "live"]);
  t.strictSame(engine.commands, ["make-dump", "make-dump"]);
  t.has(row(), { state: "backed_up", method: "dump" });
});

t.test("if no pause is long enough, the database's own tool writes a dump", async (t) => {
  const { backUp, pauses, restic, engine, row } = await arrange(t);
  pauses.holds = false;
  await backUp();
  const call = restic.callsOf("backup").find((line) => line.includes("--host=data "));
  t.match(call, /method=live.*database=postgres.*dump=%2Fdata%2Fskein-backup.dump/);
  t.match(engine.commands[0], /pg_dumpall/);
  t.strictSame(engine.commands.slice(1), ["rm -f /data/skein-backup.dump"]);
  t.has(row(), { state: "backed_up", method: "dump" });
});

t.test(
  "if neither works, nothing is uploaded, and the failure has causes and remedy",
  async (t) => {
    const { backUp, pauses, restic, engine, row, statusOf } = await arrange(t);
    pauses.isPossible = false;
    engine.exitCode = 127;
    await t.rejects(backUp(), /The backup of data on a failed/);
    t.match(statusOf("data")?.failure?.error, /cannot pause.*status 127.*--include data --stop$/);
    t.equal(row()?.state, "failing");
    t.strictSame(restic.callsOf("backup"), []);
  },
);

for (const room of ["a copy", "the dump"]) {
  t.test(`without room for ${room}, the dump goes to the repository, if it is whole`, async (t) => {
    const { backUp, pauses, restic, engine, row } = await arrange(t);
    const disk = limitFreeSpace(t, room === "a copy" ? 0 : 2 ** 40);
    pauses.isPossible = room === "a copy";
    const stored = `${restic.address}/stored`;
    restic.on("backup", `case $* in *--stdin*) cat >${stored};; esac; ${printSummary}`);
    let keptLength = Infinity;
    engine.program = ({ request: { argv, stdin }, print, exit, onInputEnd }) => {
      if (argv[0] === "rm") return exit(0);
      disk.freeBytes = 0;
      if (!stdin) return;
      const output = `rows${argv[3]}`;
      for (const letter of output.slice(0, keptLength)) void print("stdout", letter);
      if (keptLength < output.length) exit(0);
      else onInputEnd(() => exit(engine.exitCode));
    };
    await backUp();
    t.equal(readFileSync(stored, "utf8"), "rows");
    t.equal(
      engine.commands.filter((line) => line.includes("pg_dumpall")).length,
      room === "a copy" ? 1 : 2,
    );
    t.match(restic.callsOf("backup --json --host=data ")[0], `dumpSnapshot=${storedId}`);
    t.has(row(), { state: "backed_up", method: "dump" });
    engine.exitCode = 1;
    await t.rejects(backUp(), /ended with status 1/);
    keptLength = 20;
    await t.rejects(backUp(), /has ended before the dump was complete/);
    t.equal(restic.callsOf("backup --json --host=data ").length, 1);
  });
}

t.test("a dump is written by the database, not by a service that only reads it", async (t) => {
  const { backUp, pauses, world, settle, restic } = await arrange(t);
  pauses.isPossible = false;
  const mounts = [{ ...volume("data"), readOnly: true }];
  const mode = { kind: "replicated", replicas: 1 } as const;
  world.put({ name: "exporter", mode, template: template({ image: "postgres:17", mounts }) });
  settle();
  await backUp();
  t.match(restic.callsOf("backup").join(), /=shop%2Fweb/);
});

t.test("one dump does not stand for several databases, or for an unknown one", async (t) => {
  const { backUp, deploy, pauses, mountpoint, hostPath, restic, engine } = await arrange(t);
  pauses.isPossible = false;
  writeFileSync(`${hostPath}/ibdata1`, "");
  await t.rejects(backUp(), /It has several databases/);
  for (const marker of [`${hostPath}/ibdata1`, `${mountpoint}/PG_VERSION`]) rmSync(marker);
  deploy({ image: "couchdb:3" });
  await t.rejects(backUp(), /Skein knows no tool for it/);
  t.strictSame([engine.commands, restic.callsOf("backup")], [[], []]);
});

t.test("a backup is discarded if its database starts while it is read", async (t) => {
  const { backups, restic, deploy } = await arrange(t);
  deploy({ isStopped: true });
  const report = ({ step }: { step: string }) => {
    if (step === "uploading") deploy({});
  };
  await t.rejects(backups.backUp("data", { ...options, report }), /database was not paused/);
  t.ok(restic.callsOf("forget").length > 0);
});

t.test("an export follows the same rule, also for another node", async (t) => {
  const { a, b, pauses, engine } = await arrange(t);
  const { read } = a.store;
  let directory = "";
  a.store.read = async function* (name, reading) {
    if (reading.copy === undefined) return yield* read(name, reading);
    directory = reading.copy;
    yield await archiveOf(readFileSync(`${directory}/rows`, "utf8"));
  };
  const exportVolume = async () => {
    let reading = {};
    const onOpen = (opened: object) => {
      reading = opened;
    };
    const archive = await buffer(b.context.peers.read(a.id, "data", { ...options, onOpen }));
    return { ...reading, text: String(archive) };
  };
  t.match(await exportVolume(), { wasPaused: true, text: /in the pause/ });
  await until("the copy is deleted", () => !existsSync(directory));
  pauses.isPossible = false;
  t.match(await exportVolume(), { wasPaused: false, warning: /Load the dump .*skein-backup.dump/ });
  engine.exitCode = 1;
  await t.rejects(exportVolume(), /Nor can it be dumped.*add --stop/);
});

t.test("an export fails if its database starts while it is read", async (t) => {
  const { a, deploy } = await arrange(t);
  deploy({ isStopped: true });
  await using opened = await openExport(a.context, a.local, "data", options);
  deploy({});
  await t.rejects(buffer(opened.read(options)), /database in data has started meanwhile/);
});

t.test("a database whose files only the engine sees is dumped, or not exported", async (t) => {
  const { a, deploy, mountpoint, engine } = await arrange(t);
  rmSync(mountpoint, { recursive: true });
  const archive = pack();
  archive.entry({ name: "./PG_VERSION" }, "17");
  archive.finalize();
  a.files.set("data", await buffer(archive));
  const exportVolume = async () => {
    await using opened = await openExport(a.context, a.local, "data", options);
    await buffer(opened.read(options));
    return opened.warning;
  };
  await t.rejects(exportVolume(), /running PostgreSQL database, whose files the daemon cannot/);
  deploy({ image: "postgres:17" });
  t.match(await exportVolume(), /Load the dump/);
  engine.exitCode = 1;
  await t.rejects(exportVolume(), /cannot read its files directly. Nor can it be dumped/);
});

t.test("a daemon that starts deletes the copy that a crash has left", async (t) => {
  const { hub, b } = await arrange(t);
  const left = `${stagedCopiesPath(b.context.dataDirectory)}/copy-1`;
  mkdirSync(`${left}/files`, { recursive: true });
  const network = hub.join(nodeId("restarted"));
  await using _restarted = runVolumes({ ...b.context, network });
  await t.resolves(until("the copy is deleted", () => !existsSync(left)));
});
