import { execSync } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { Worker } from "node:worker_threads";
import t, { type Test } from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import {
  findMappedInodes,
  LocalParty,
  settleMs,
} from "../../../src/features/volumes/io/databases/copy-paused.ts";
import { FileMirror } from "../../../src/features/volumes/io/databases/file-mirror.ts";
import { selectSqliteFiles } from "../../../src/features/volumes/io/databases/sqlite-overlay.ts";
import { stageFiles } from "../../../src/features/volumes/io/databases/staging.ts";
import { inodeOf } from "../../../src/features/volumes/io/databases/tree-listing.ts";
import { walkTree } from "../../../src/features/volumes/io/databases/walk-tree.ts";
import { pauseTogether } from "../../../src/features/volumes/pause-together.ts";
import { silentLogger as logger } from "../../../src/lib/index.ts";
import { findProgram } from "../../../src/lib/io/find-program.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { until } from "../../until.ts";
import { createFiles, describeFiles } from "../backups/files.ts";
import { FakePauses } from "./fake-pauses.ts";

const options = { signal: new AbortController().signal };
const container = { id: "db", labels: {} } as Container;
const notRoot = process.getuid?.() !== 0 && "needs root";
const lacksTools =
  notRoot || (!(findProgram("setfacl") && findProgram("setfattr")) && "needs acl and attr");
const sh = (script: string, cwd: string) => execSync(script, { cwd, encoding: "utf8" });

/** The volumes `data` and `log` of one container. */
function arrange(t: Test) {
  const [data, log, parent] = [shortDirectory(t), shortDirectory(t), shortDirectory(t)];
  const pauses = new FakePauses();
  // The delays between attempts are skipped.
  const sleep: typeof systemClock.sleep = (ms, waiting) =>
    systemClock.sleep(ms < 1_000 ? ms : 0, waiting);
  const deps = { runtime: { pauses }, clock: { ...systemClock, sleep }, logger };
  const stage = async (
    only?: readonly string[],
    settings: { limitMs?: number; isOptional?: boolean } = {},
  ) => {
    const volumes = new Map([
      ["data", [{ root: data, only }]],
      ["log", [{ root: log }]],
    ]);
    const request = {
      parent,
      volumes,
      limitMs: 5_000,
      listContainers: async () => [container],
      ...settings,
    };
    await using held = new AsyncDisposableStack();
    const staged = held.use(await stageFiles(deps, request, options));
    const party = new LocalParty(deps, [staged], request.limitMs);
    const problem = await pauseTogether(deps.clock, [party], options);
    if (problem !== undefined) throw new Error(problem);
    await staged.finish();
    held.move();
    const copies = { data: staged.baseOf("data") + data, log: staged.baseOf("log") + log };
    return Object.assign(staged, copies);
  };
  return { data, log, parent, pauses, deps, stage };
}

t.test("a copy has all volumes as they were in one pause, and is deleted", async (t) => {
  const { data, log, parent, pauses, stage } = arrange(t);
  sh("head -c 600000 /dev/urandom >table; echo 1 >dropped; echo 1 >shrunk; echo 1 >swapped", data);
  sh("echo 1 >old; ln -s old current", log);
  const describe = (root: string) =>
    sh("find . -printf '%p %y %m %l\\n' | sort; find . -type f | sort | xargs cksum", root);
  let expected: readonly string[] = [];
  pauses.onPause = () => {
    sh(
      "echo 2 | dd of=table bs=1 seek=300000 conv=notrunc status=none; rm dropped; : >shrunk",
      data,
    );
    sh("rm swapped; mkdir swapped; echo 2 >swapped/new; chmod 640 table", data);
    sh("mv old recycled; ln -sf recycled current", log);
    expected = [data, log].map(describe);
  };
  pauses.onResume = () => {
    sh("echo 3 >>table; chmod 600 table; rm -r swapped; ln -s /etc swapped; echo 3 >later", data);
    sh("rm recycled; ln -sf next current", log);
  };
  const staged = await stage();
  t.strictSame([staged.data, staged.log].map(describe), expected);
  t.strictSame([pauses.count, pauses.isActive], [1, false]);
  await staged[Symbol.asyncDispose]();
  t.strictSame(readdirSync(parent), []);
});

t.test(
  "a copy keeps owners, ACLs, attributes, links and holes",
  { skip: lacksTools },
  async (t) => {
    const { data, stage } = arrange(t);
    sh(`${createFiles}; echo 1 >"$(printf 'not\\377utf8')"`, data);
    await using staged = await stage();
    t.equal(sh(describeFiles, staged.data), sh(describeFiles, data));
  },
);

t.test("a copy fails if no pause is long enough, and leaves nothing", async (t) => {
  const { parent, pauses, stage } = arrange(t);
  pauses.holds = false;
  await t.rejects(stage(), /cannot be copied in a pause of 5 s/);
  t.strictSame([pauses.count, pauses.isActive, readdirSync(parent)], [3, false, []]);
});

t.test("a copy fails if a writer was not paused", async (t) => {
  const { data, parent, deps } = arrange(t);
  const volumes = new Map([["data", [{ root: data }]]]);
  const request = { parent, volumes, limitMs: 5_000, listContainers: async () => [container] };
  await using staged = await stageFiles(deps, request, options);
  const { postMessage } = Worker.prototype;
  t.capture(Worker.prototype, "postMessage", function (this: Worker, message: unknown) {
    appendFileSync(`${data}/rows`, "row");
    postMessage.call(this, message);
  });
  const problem = await pauseTogether(deps.clock, [new LocalParty(deps, [staged])], options);
  t.match(problem, /Something besides this node's tasks writes to /);
});

t.test("too many files for a pause are not copied if they can be dumped", async (t) => {
  const { pauses, parent, stage } = arrange(t);
  await t.rejects(stage(undefined, { limitMs: -1, isOptional: true }), /too many files/);
  t.strictSame([pauses.count, readdirSync(parent)], [0, []]);
});

t.test(
  "of too many files, the pause reads those in use, and the others must not change",
  async (t) => {
    const { data, pauses, stage } = arrange(t);
    sh("echo 1 >cold", data);
    const { ctimeMs } = statSync(`${data}/cold`);
    await until("the file times have advanced", () => {
      writeFileSync(`${data}/log`, "1\n");
      return statSync(`${data}/log`).ctimeMs >= ctimeMs + 2;
    });
    t.capture(Date, "now", () => Math.floor(ctimeMs) + 1 + settleMs);
    pauses.onPause = () => sh("echo 2 >>log", data);
    pauses.onResume = () => sh("echo 3 >>log", data);
    {
      await using staged = await stage(undefined, { limitMs: -1 });
      t.equal(sh("cat cold log", staged.data), "1\n1\n2\n");
    }
    let count = 0;
    pauses.onPause = () => writeFileSync(`${data}/new-${count++}`, "");
    await t.rejects(stage(undefined, { limitMs: -1 }), /has changed while they were compared/);
  },
);

t.test("a copy is not begun without room for it", { skip: notRoot }, async (t) => {
  const { data, parent, pauses, stage } = arrange(t);
  sh(`mount -t tmpfs -o size=520m small ${parent}; head -c 16000000 /dev/urandom >table`, data);
  try {
    await t.rejects(stage(), /Not enough disk space/);
    t.equal(pauses.count, 0);
    rmSync(`${data}/table`);
    await using staged = await stage();
    sh("head -c 16000000 /dev/zero >grown", parent);
    if (!staged.signal.aborted) await once(staged.signal, "abort");
    t.match(staged.signal.reason.message, /Not enough disk space/, "it gives way to the database");
  } finally {
    sh(`umount ${parent}`, "/");
  }
});

t.test("a pass rereads a file that is mapped, although its timestamps are the same", async (t) => {
  const [root, directory] = [shortDirectory(t), shortDirectory(t)];
  // SQLite writes the index of its log through a mapping.
  using database = new DatabaseSync(`${root}/app.db`);
  database.exec("PRAGMA journal_mode = WAL; CREATE TABLE t (n)");
  const mirror = new FileMirror(directory, [{ root }]);
  const mapped = await findMappedInodes(new FakePauses(), [container]);
  mirror.update({ mapped, settledBeforeMs: Infinity, isFinal: false });
  database.exec("INSERT INTO t VALUES (1)");
  mirror.update({ mapped: new Set(), settledBeforeMs: 0, isFinal: true });
  const copy = `${directory}/${inodeOf(statSync(`${root}/app.db-shm`, { bigint: true }))}`;
  t.ok(readFileSync(copy).equals(readFileSync(`${root}/app.db-shm`)));
});

t.test("a pass rereads a recent file, whose next write may get the same timestamp", async (t) => {
  const [root, directory] = [shortDirectory(t), shortDirectory(t)];
  writeFileSync(`${root}/table`, "rows");
  const mirror = new FileMirror(directory, [{ root }]);
  const pass = { mapped: new Set<bigint>(), settledBeforeMs: Date.now() - 10_000, isFinal: false };
  mirror.update(pass);
  const copy = `${directory}/${inodeOf(statSync(`${root}/table`, { bigint: true }))}`;
  writeFileSync(copy, "old!");
  mirror.update(pass);
  t.equal(readFileSync(copy, "utf8"), "rows");
});

t.test("a walk stays in its tree if a directory is swapped for a link", async (t) => {
  const [root, outside] = [shortDirectory(t), shortDirectory(t)];
  mkdirSync(`${root}/sub`);
  writeFileSync(`${root}/sub/file`, "own");
  writeFileSync(`${outside}/file`, "of the host");
  const contents = [];
  for (const { path, at } of walkTree({ root })) {
    if (path === "/sub/file") contents.push(readFileSync(at, "utf8"));
    if (path !== "/sub") continue;
    renameSync(`${root}/sub`, `${root}/moved`);
    symlinkSync(outside, `${root}/sub`);
  }
  t.strictSame(contents, ["own"]);
});

t.test("a single mounted file is copied whole, whatever its size", async (t) => {
  const { data } = arrange(t);
  sh("truncate -s 300M app.db", data);
  t.equal(await selectSqliteFiles(`${data}/app.db`, ["app.db"], options), undefined);
});

t.test("of large data, only the SQLite files are copied", { skip: lacksTools }, async (t) => {
  const { data, parent, pauses, stage } = arrange(t);
  sh(createFiles, data);
  using database = new DatabaseSync(`${data}/sub/app.db`);
  database.exec("CREATE TABLE t (n); INSERT INTO t VALUES (1)");
  t.equal(await selectSqliteFiles(data, [], options), undefined, "small data is copied whole");
  sh("truncate -s 300M film", data);
  const only = await selectSqliteFiles(data, [], options);
  t.strictSame(
    only,
    ["", "-wal", "-shm", "-journal"].map((end) => `/sub/app.db${end}`),
  );

  // The time of a file that has changed since the pause is less precise.
  const describe = (root: string) => sh(describeFiles, root).replace(/(?<=app\.db \d+ )[\d.]+/, "");
  const expected = describe(data);
  pauses.onResume = () => database.exec("PRAGMA journal_mode = WAL; INSERT INTO t VALUES (2)");
  const staged = await stage(only);
  t.equal(describe(staged.data), expected);
  {
    using copy = new DatabaseSync(`${staged.data}/sub/app.db`, { readOnly: true });
    t.equal(copy.prepare("SELECT sum(n) AS n FROM t").get()?.["n"], 1, "without the later log");
  }
  await staged[Symbol.asyncDispose]();
  t.strictSame(readdirSync(parent), []);
  t.equal(readFileSync(`${data}/sub/table`, "utf8"), "rows\n", "the live files stay");
});
