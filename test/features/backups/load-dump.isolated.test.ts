// The dump in a backup: when it takes the place of the files, and when a restore may go on.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import t, { type Test } from "tap";
import { type MemoryCommand, MemorySession } from "../../../src/agent/runtime/memory-session.ts";
import {
  awaitConnections,
  loadDump,
  prepareDump,
} from "../../../src/features/backups/io/databases/load-dump.ts";
import { planDump } from "../../../src/features/backups/io/databases/plan-dump.ts";
import { download } from "../../../src/features/backups/io/download.ts";
import { assert, type Cell } from "../../../src/lib/index.ts";
import { missingProgramStatus } from "../../../src/model/state/backups/database-tools/shell.ts";
import type { RestoredData } from "../../../src/model/state/backups/restore-record.ts";
import { allStorageMounts, type Observations } from "../../../src/model/state/index.ts";
import { restoreOf } from "../../model/state/restore-records.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { createBackedUpNode, options } from "./backed-up-node.ts";
import { limitFreeSpace } from "./free-space.ts";
import { fail } from "./scripted-restic.ts";

type Dump = RestoredData["dump"];
type Answer = { readonly status: number; readonly output: string };

const sqliteHeader = "SQLite format 3\0";
const sqliteCopy = { type: "sqlite", file: "copy" } as const;
const postgresDump = { type: "postgres", file: "dump.sql" } as const;

/** Commands in the container get `answers` in turn, and then succeed. Waiting takes no time. */
async function arrange(t: Test, ...answers: Answer[]) {
  const node = await createBackedUpNode(t);
  const { deps, world } = node;
  const engine = { commands: 0, isRunning: true, input: "" };
  const answer = ({ request, print, exit, onInput, onInputEnd }: MemoryCommand) => {
    const { status = 0, output = "" } = answers[engine.commands] ?? {};
    engine.commands += 1;
    const end = () => void print("stderr", output).then(() => exit(status));
    onInput((text) => {
      engine.input += text;
    });
    if (request.stdin) onInputEnd(end);
    else end();
  };
  Object.assign(deps.runtime, {
    list: async () =>
      (engine.isRunning ? world.running() : []).map(({ id }) => {
        return { id, taskId: id, labels: {}, state: { kind: "running" } };
      }),
    openExec: async (...[, request, { signal }]: Parameters<typeof deps.runtime.openExec>) =>
      new MemorySession(request, answer, signal),
  });
  let monotonicMs = 0;
  const sleep: typeof deps.clock.sleep = async (ms, waiting) => {
    if (ms > 2_000) return await deps.clock.sleep(ms, waiting);
    monotonicMs += ms;
    await setImmediate(undefined, waiting);
  };
  const hurried = { ...deps, clock: { ...deps.clock, sleep, monotonic: () => monotonicMs } };
  const run = (step: typeof loadDump, dump?: Dump) => {
    const restore = restoreOf("shop", { volume: "data", service: web, ...(dump && { dump }) });
    const backup = { ...node.backup, command: { task: web, snapshot: "d1" } };
    const source = { access: node.spec, backup };
    return step(hurried, { restore, data: restore.data[0], source, author: "" }, options);
  };
  const write = (name: string, text: string) => writeFileSync(`${node.mountpoint}/${name}`, text);
  const read = (name: string) => readFileSync(`${node.mountpoint}/${name}`, "utf8");
  return { ...node, engine, run, write, read };
}

t.test("a dump is planned only if it is in the volume, and can replace the files", async (t) => {
  const { world, backup } = await arrange(t);
  const mount = allStorageMounts(world.state).find(({ name }) => name === "data");
  assert(mount, "the service mounts the volume");
  const plan = (database: string, dump: string) => {
    const own = { ...backup, database, command: { task: web, dump } };
    return planDump(world.state, mount, own, [own]);
  };
  t.strictSame(plan("postgres", "/data/dump.sql"), postgresDump);
  const apart = {
    ...backup,
    database: "postgres",
    command: { task: web, dump: "/data/d", snapshot: "d1" },
  };
  t.has(planDump(world.state, mount, apart, [apart]), { isSeparate: true });
  t.equal(plan("postgres", "/host/dump.sql"), undefined, "it is in another volume");
  t.strictSame(plan("sqlite", "/data/copy"), sqliteCopy);
  t.equal(plan("sqlite", "/data/dump.sql"), undefined, "SQL cannot replace a SQLite file");
});

t.test("a dump in an anonymous volume is found by where that is mounted", async (t) => {
  const { world, backup } = await arrange(t);
  const [task] = world.running();
  const mount = allStorageMounts(world.state).find(({ kind }) => kind === "image");
  assert(task && mount, "the service runs");
  const imageVolumes = [{ name: "f00d", container: "", target: "/var/lib/db" }];
  const claims = [{ name: mount.name, hasData: true, imageVolumes }];
  world.submit({ kind: "claim_storage", taskId: task.id, claims });
  const own = {
    ...backup,
    database: "postgres",
    command: { task: web, dump: "/var/lib/db/dump.sql" },
  };
  t.strictSame(planDump(world.state, mount, own, [own]), {
    ...postgresDump,
    target: "/var/lib/db",
  });
});

t.test("consistent files are neither deleted nor loaded over", async (t) => {
  const { run, write, read, engine } = await arrange(t);
  write("PG_VERSION", "17");
  for (const step of [prepareDump, loadDump]) await run(step);
  t.strictSame([read("rows"), engine.commands], ["present", 0]);
});

t.test("the restored files stay if their dump is missing", async (t) => {
  const { run, write, read } = await arrange(t);
  write("PG_VERSION", "17");
  await t.rejects(run(prepareDump, postgresDump), /lacks its dump dump.sql/);
  t.equal(read("rows"), "present");
});

t.test("a separate dump is loaded from the repository, unless that fails", async (t) => {
  const { run, write, engine, restic, mountpoint } = await arrange(t);
  const dump = { ...postgresDump, isSeparate: true } as const;
  write("PG_VERSION", "17");
  restic.on("dump", 'printf "rows of $3"');
  for (const step of [prepareDump, loadDump]) await run(step, dump);
  t.strictSame([existsSync(`${mountpoint}/rows`), engine.input], [false, "rows of d1"]);
  restic.on("dump", `printf rows; ${fail("damaged pack")}`);
  await t.rejects(run(loadDump, dump), /was not loaded.*damaged pack/);
});

t.test("a load ends before it fills the disk", async (t) => {
  const { run, restic } = await arrange(t);
  restic.on("dump", "exec tail -f /dev/null");
  limitFreeSpace(t, 0);
  await t.rejects(run(loadDump, { ...postgresDump, isSeparate: true }), /must stay free/);
});

t.test("a separate dump that is not loaded becomes a file of the volume", async (t) => {
  const { deps, spec, backup, restic, root } = await arrange(t);
  restic.on("restore", 'mkdir "$target/data"; ln -s ../outside "$target/data/skein-backup.dump"');
  restic.on("dump", "printf rows");
  const command = { task: web, dump: "/data/skein-backup.dump", snapshot: "d1" };
  const request = { volume: "copy", access: spec, replace: false, author: "" };
  await using files = await download(
    deps,
    { ...request, backup: { ...backup, command } },
    root,
    options,
  );
  t.equal(readFileSync(`${files.root}/data/skein-backup.dump`, "utf8"), "rows");
  t.notOk(existsSync(`${files.root}/outside`), "no link is followed");
});

t.test("the copy of a SQLite file replaces it, and needs no server", async (t) => {
  const { run, write, read, engine } = await arrange(t);
  for (const name of ["app.db", "copy"]) write(name, sqliteHeader + name);
  for (const step of [prepareDump, awaitConnections, loadDump]) await run(step, sqliteCopy);
  t.strictSame([read("app.db"), engine.commands], [`${sqliteHeader}copy`, 0]);
});

t.test("a SQLite file is not replaced by a dump that is no database", async (t) => {
  const { run, write, read } = await arrange(t);
  write("app.db", sqliteHeader);
  write("copy", "Error: database is locked");
  await t.rejects(run(prepareDump, sqliteCopy), /no copy of a SQLite file/);
  t.equal(read("app.db"), sqliteHeader);
});

t.test("a dump replaces none of several SQLite files that it could be of", async (t) => {
  const { run, write, read } = await arrange(t);
  for (const name of ["one.db", "two.db", "copy"]) write(name, sqliteHeader + name);
  await t.rejects(run(prepareDump, sqliteCopy), /Cannot tell which SQLite file/);
  t.strictSame(["one.db", "two.db"].map(read), [`${sqliteHeader}one.db`, `${sqliteHeader}two.db`]);
});

t.test("a dump does not count as loaded without a container and its client", async (t) => {
  const { run, engine } = await arrange(t, { status: missingProgramStatus, output: "no psql" });
  await t.rejects(run(awaitConnections, postgresDump), /no psql/);
  engine.isRunning = false;
  await t.rejects(run(awaitConnections, postgresDump), { code: "timed_out" });
  await t.rejects(run(loadDump, postgresDump), /shop\/web is not running/);
});

t.test("a database that keeps failing on the restored files fails the restore", async (t) => {
  const { run, write, world, deps } = await arrange(t);
  write("PG_VERSION", "17");
  for (const { id } of world.running()) world.setStatus(id, { restarts: 3, message: "bad page" });
  (deps.observations as Cell<Observations>).set(world.observations);
  await t.rejects(run(awaitConnections), /does not start on the restored data: bad page/);
});

t.test("a restore waits for PostgreSQL's recovery, but not for a password", async (t) => {
  const { run, write, engine } = await arrange(
    t,
    { status: 2, output: "FATAL: authentication is not possible, the system is starting up" },
    { status: 2, output: "FATAL: password authentication failed" },
  );
  write("PG_VERSION", "17");
  await run(awaitConnections);
  t.equal(engine.commands, 2);
});

t.test("a restore does not wait for a database that is scaled to zero", async (t) => {
  const { run, write, world, settle } = await arrange(t);
  write("PG_VERSION", "17");
  world.scale(0);
  settle();
  await t.resolves(run(awaitConnections));
});
