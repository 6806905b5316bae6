// A project with a database on node `a`, whose rows name uploads on node `b`.

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import t, { type Test } from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { MemorySession } from "../../../src/agent/runtime/memory-session.ts";
import type { BackupStep } from "../../../src/api/contract/storage/volume-backups.ts";
import { serveBackupParts } from "../../../src/features/backups/io/backup-sessions.ts";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { noteReplacedData } from "../../../src/features/backups/io/note-replaced-data.ts";
import { maxWholeBytes } from "../../../src/features/volumes/io/databases/sqlite-overlay.ts";
import { Cell } from "../../../src/lib/index.ts";
import { reportCoverage } from "../../../src/model/state/backups/coverage-report.ts";
import { stagedCopiesPath } from "../../../src/node/paths.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { update } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { until } from "../../until.ts";
import { FakePauses } from "../volumes/fake-pauses.ts";
import { createBackedUpNode, dayMs, options } from "./backed-up-node.ts";
import { printSummary, storedId } from "./scripted-restic.ts";

async function arrange(t: Test) {
  const node = await createBackedUpNode(t);
  const { b, world, settle, deps, mountpoint, hostPath, restic, time } = node;
  world.submit(update({ kind: "cover", rules: [{ name: hostPath, isOff: true }] }));
  await b.store.create({ name: "uploads" }, options);
  const mode = { kind: "replicated", replicas: 1 } as const;
  world.put({ name: "app", mode, template: template({ mounts: [volume("uploads")] }) });
  settle();
  const uploads = `${shortDirectory(t)}/uploads`;
  mkdirSync(uploads);
  const { find } = b.store;
  b.store.find = (...args) =>
    find(...args).then((found) => found && { ...found, mountpoint: uploads });
  writeFileSync(`${mountpoint}/PG_VERSION`, "15");

  /** The application stores an upload before its row, and deletes it after its row. */
  let count = 0;
  const turn = () => {
    count += 1;
    writeFileSync(`${uploads}/upload-${count}`, "");
    writeFileSync(`${mountpoint}/rows`, `upload-${count}\n`);
    rmSync(`${uploads}/upload-${count - 1}`, { force: true });
  };
  turn();
  const pauses = { a: new FakePauses(), b: new FakePauses() };
  const turnUnlessPaused = () => {
    if (!pauses.a.isActive && !pauses.b.isActive) turn();
  };
  const dump = () => {
    turn();
    writeFileSync(`${mountpoint}/dump`, readFileSync(`${mountpoint}/rows`));
  };
  const toContainer = (taskId: Container["taskId"]): Container => {
    const state = { kind: "running", startedAtMs: 0 } as const;
    return { id: taskId, taskId, labels: {}, state, endpoints: [], hostPorts: [] };
  };
  const remote = { ...deps, ...b.context, local: b.local, fillVolume: b.fillVolume };
  for (const [{ runtime }, own] of [
    [deps, pauses.a],
    [remote, pauses.b],
  ] as const) {
    own.onResume = turnUnlessPaused;
    Object.assign(runtime, {
      pauses: own,
      list: async () => [...world.state.tasks.keys()].map(toContainer),
      files: undefined,
      openExec: async (...[, request, { signal }]: Parameters<typeof runtime.openExec>) => {
        if (request.argv[0] !== "rm") dump();
        // The row is deleted during the dump, once a pass has seen its upload.
        const links = stagedCopiesPath(remote.dataDirectory);
        const isKept = () =>
          readdirSync(links, { recursive: true }).join().includes(`upload-${count}`);
        if (request.argv[0] !== "rm") await until("the upload is kept", isKept);
        turn();
        return new MemorySession(request, (command) => command.exit(0), signal);
      },
    });
  }
  // The delays between attempts are skipped.
  const { sleep } = deps.clock;
  deps.clock.sleep = (ms, waiting) => sleep(ms === 1_500 || ms === 3_000 ? 0 : ms, waiting);
  const read = `${restic.address}/read`;
  restic.on(
    "backup",
    `for last; do :; done; cd "$last"
    if [ -e rows ]; then cat dump 2>/dev/null || cat rows; else ls; fi >"${read}-$([ -e rows ] && echo rows || echo files)"
    ${printSummary}`,
  );
  const onB = new NodeBackups(remote);
  serveBackupParts(deps, async (reporting) => node.backups.openPart(reporting));
  serveBackupParts(remote, async (reporting) => onB.openPart(reporting));
  const backUp = async (request = {}, onStep = (_: Partial<BackupStep>) => {}) => {
    const steps: Partial<BackupStep>[] = [];
    const report = (step: Partial<BackupStep>) => {
      steps.push(step);
      if (step.step === "uploading") turn();
      onStep(step);
    };
    await node.backups.backUp("data", { ...options, report, ...request });
    return steps;
  };
  const expectAgreement = (t: Test) =>
    t.match(
      readFileSync(`${read}-files`, "utf8"),
      readFileSync(`${read}-rows`, "utf8"),
      "the row has its file",
    );
  /** The value of a tag in each backup so far, with the database's before those of the uploads. */
  const listTags = (key: string) =>
    ["data", "uploads"].flatMap((name) =>
      restic
        .callsOf(`backup --json --host=${name} `)
        .map((call) => new RegExp(`--tag=${key}=(\\S+)`).exec(call)?.[1]),
    );
  const runSchedules = async (afterMs: number, nodes = [node.backups, onB]) => {
    time.nowMs += afterMs;
    const before = restic.callsOf("backup").length;
    for (const each of nodes) await each.runDue(options);
    return restic
      .callsOf("backup")
      .slice(before)
      .map((call) => /--host=(\S+)/.exec(call)?.[1])
      .sort();
  };
  const enlarge = () => {
    writeFileSync(`${uploads}/film`, "");
    truncateSync(`${uploads}/film`, maxWholeBytes + 1);
  };
  const expectNoCopies = (t: Test) =>
    t.resolves(
      until("the copies are deleted", () =>
        [deps, remote].every(
          ({ dataDirectory }) => readdirSync(stagedCopiesPath(dataDirectory)).length === 0,
        ),
      ),
    );
  return {
    ...node,
    remote,
    onB,
    uploads,
    pauses,
    backUp,
    expectAgreement,
    listTags,
    runSchedules,
    enlarge,
    expectNoCopies,
  };
}

t.test("all nodes pause together, and their backups have one set and one time", async (t) => {
  const { backUp, pauses, expectAgreement, listTags, expectNoCopies } = await arrange(t);
  const steps = await backUp();
  expectAgreement(t);
  t.strictSame([pauses.a.count, pauses.b.count], [1, 1]);
  t.strictSame(listTags("consistency"), ["instant", "instant"]);
  t.strictSame(listTags("members"), Array(2).fill("1%3Adata~1%3Auploads"));
  const stored = steps.flatMap(({ backup }) => (backup ? `${backup.set} ${backup.atMs}` : []));
  t.strictSame([stored.length, new Set(stored).size], [2, 1]);
  await expectNoCopies(t);
});

t.test("large data is linked in the pause, and keeps a file that is deleted later", async (t) => {
  const { backUp, enlarge, expectAgreement, listTags, pauses, expectNoCopies } = await arrange(t);
  enlarge();
  await backUp();
  expectAgreement(t);
  t.strictSame([pauses.a.count, pauses.b.count], [1, 1]);
  t.strictSame(listTags("method"), ["paused", "live"]);
  t.strictSame(listTags("consistency"), ["instant", "ordered"]);
  await expectNoCopies(t);
});

t.test("restic ignores the ctimes of links, unless a change shows in nothing else", async (t) => {
  const { backUp, enlarge, restic, uploads, backup, statusOf, onB } = await arrange(t);
  enlarge();
  const write = (text: string) => {
    writeFileSync(`${uploads}/song`, text);
    utimesSync(`${uploads}/song`, 1, 1);
  };
  const ignoresCtime = async () => {
    await backUp();
    const { lineage = "" } = statusOf("uploads") ?? {};
    const tags = { skein: "volume", replica: "1", lineage, cluster: backup.cluster };
    restic.setSnapshots([{ id: storedId, atMs: 0, host: "uploads", tags }]);
    return restic.callsOf("backup --json --host=uploads").at(-1)?.includes("--ignore-ctime");
  };
  write("old");
  t.notOk(await ignoresCtime(), "nothing is known of the time before");
  t.ok(await ignoresCtime());
  // The other node has its turn again once its links are gone.
  {
    await using part = onB.openPart(options);
    await part.run({ step: "join", set: "1", project: "blog", volumes: [], init: [] }, options);
  }
  const releasedAtMs = Date.now();
  await until("the file times have advanced", () => Date.now() > releasedAtMs + 20);
  write("new");
  t.notOk(await ignoresCtime());
  t.ok(await ignoresCtime());
  restic.on("backup", "exit 1");
  await backUp().catch(() => undefined);
  restic.on("backup", printSummary);
  t.notOk(await ignoresCtime(), "a backup that has failed has stored no change");
});

t.test("if one node's pause does not hold, the others' is not used either", async (t) => {
  const { backUp, pauses, expectAgreement, listTags } = await arrange(t);
  pauses.b.holds = false;
  await backUp();
  expectAgreement(t);
  t.strictSame(listTags("consistency"), ["ordered", "ordered"]);
  t.strictSame([pauses.a.count, pauses.b.count], [4, 3], "the database gets a pause of its own");
});

t.test("a dump has the files of its rows, also those that are deleted while it runs", async (t) => {
  const { backUp, pauses, expectAgreement, listTags } = await arrange(t);
  pauses.a.isPossible = false;
  await backUp();
  expectAgreement(t);
  t.strictSame(listTags("method"), ["live", "live"]);
  t.strictSame(listTags("consistency"), ["ordered", "ordered"]);
  t.equal(pauses.b.count, 0);
});

t.test("the dump of a command keeps its files too, and no pause follows it", async (t) => {
  const { backUp, pauses, expectAgreement, world, settle, mountpoint } = await arrange(t);
  rmSync(`${mountpoint}/PG_VERSION`);
  const volumes = { data: { coverage: { before: { command: "make-dump" } } } };
  world.put({ ...world.state.services.get(web)?.spec, volumes });
  settle();
  await backUp();
  expectAgreement(t);
  t.strictSame([pauses.a.count, pauses.b.count], [0, 0]);
});

t.test("a coordinator that leaves in the pause leaves nothing paused or copied", async (t) => {
  const { backUp, pauses, restic, expectNoCopies } = await arrange(t);
  const cancel = new AbortController();
  pauses.b.onPause = () => cancel.abort(new Error("cancelled"));
  await t.rejects(backUp({ signal: cancel.signal }), /cancelled/);
  await until("the pauses have ended", () => !pauses.a.isActive && !pauses.b.isActive);
  await expectNoCopies(t);
  t.strictSame(restic.callsOf("backup"), []);
});

t.test("a node that fails in the pause leaves a backup that says what it lacks", async (t) => {
  const { backUp, pauses, world, settle, listTags } = await arrange(t);
  pauses.b.onPause = () => {
    world.setMember("b", "failed");
    settle();
  };
  const failed = (await backUp()).filter(({ step }) => step === "failed");
  matchWhole(t, failed, [{ volume: "uploads", node: "b", warning: /b is not responding/ }]);
  t.strictSame(listTags("members"), ["1%3Adata~1%3Auploads"]);
  await t.rejects(backUp({ isForProject: true }), /Cannot back up uploads/);
});

t.test("a token of another namespace backs up no more than the volume that it names", async (t) => {
  const { backUp, listTags } = await arrange(t);
  await backUp({ within: ["other"], isForProject: true });
  t.strictSame(listTags("method"), ["paused"]);
});

t.test("a request for one node neither pauses nor backs up another", async (t) => {
  const { backUp, listTags, pauses, a } = await arrange(t);
  await backUp({ node: a.id });
  t.strictSame([listTags("method"), pauses.b.count], [["paused"], 0]);
});

t.test("a backup that waits for a node says what that is doing", async (t) => {
  const { backUp, onB } = await arrange(t);
  await using other = onB.openPart(options);
  await other.run({ step: "join", set: "1", project: "blog", volumes: [], init: [] }, options);
  const steps = await backUp({}, ({ step }) => {
    if (step === "waiting") void other[Symbol.asyncDispose]();
  });
  t.has(steps[0], { step: "waiting", node: "b", warning: "the backup of blog" });
});

t.test("one node coordinates the schedule, and another takes over while it is down", async (t) => {
  const { runSchedules, world, settle, onB, listTags } = await arrange(t);
  t.strictSame(await runSchedules(0), []);
  t.strictSame(await runSchedules(dayMs, [onB]), [], "the second node leaves it to the first");
  t.strictSame(await runSchedules(0), ["data", "uploads"], "the first backup");
  t.strictSame(await runSchedules(366 * dayMs), ["data", "uploads"]);
  world.setMember("a", "failed");
  settle();
  t.strictSame(await runSchedules(366 * dayMs, [onB]), ["uploads"]);
  world.setMember("a", "alive");
  settle();
  t.strictSame(await runSchedules(1), ["data", "uploads"], "a whole backup follows its return");
  t.equal(new Set(listTags("set")).size, 4);
});

t.test("a node steps in for data that a restore has filled before its first backup", async (t) => {
  const { runSchedules, onB } = await arrange(t);
  await runSchedules(0);
  await onB.noteReplaced("uploads", options);
  t.strictSame(await runSchedules(61_000, [onB]), ["data", "uploads"]);
});

t.test("a schedule asks a node of 0.6 for no backup that stops its tasks", async (t) => {
  const { deps, world, settle, hostPath, runSchedules } = await arrange(t);
  const state = {
    get: () => ({ ...deps.state.get(), rules: 10 }),
    subscribe: (listener: () => void) => deps.state.subscribe(listener),
  };
  const observations = new Cell({ ...world.observations, reports: new Map() });
  const asked: string[] = [];
  const onA = new NodeBackups({ ...deps, state, observations }, async function* (_node, request) {
    asked.push(request.volume);
    yield* [];
  });
  await runSchedules(0);
  await runSchedules(dayMs, [onA]);
  t.strictSame(asked.splice(0), ["uploads"]);
  const rules = [
    { name: hostPath, isOff: true as const },
    { name: "uploads", stops: true as const },
  ];
  world.submit(update({ kind: "cover", rules }));
  settle();
  t.strictSame([await runSchedules(366 * dayMs, [onA]), asked], [["data"], []]);
});

t.test("a backup of the project follows an import", async (t) => {
  const { backUp, runSchedules, remote, onB, world, settle, time, b } = await arrange(t);
  await using _noting = noteReplacedData(remote, async () => onB);
  await backUp();
  const readRow = () =>
    reportCoverage(world.state, world.observations, time.nowMs).find(
      ({ name }) => name === "uploads",
    );
  const lock = { id: "1", holder: b.id, nodes: [b.id], volumes: ["uploads"], purpose: "imported" };
  for (const command of [
    { kind: "lock_volumes", lock },
    { kind: "unlock_volumes", id: "1" },
  ] as const) {
    world.submit(command);
    settle();
  }
  await until("the backup no longer counts", () => readRow()?.state === "pending");
  t.strictSame(await runSchedules(61_000), ["data", "uploads"]);
  t.equal(readRow()?.state, "backed_up");
  t.strictSame(await runSchedules(dayMs), []);
});
