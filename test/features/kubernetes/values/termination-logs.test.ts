import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import { containerLabels } from "../../../../src/agent/runtime/index.ts";
import { TerminationLogs } from "../../../../src/features/pod-inputs/io/termination-logs.ts";
import { TaskMemory } from "../../../../src/features/secrets/io/task-memory.ts";
import { silentLogger, taskId } from "../../../../src/lib/index.ts";

const task = taskId("t1");
const run = (restarts: number) => ({
  taskId: task,
  labels: { [containerLabels.container]: "app", [containerLabels.restarts]: `${restarts}` },
});

function setUp(t: Test) {
  const root = mkdtempSync("/dev/shm/skein-test-");
  t.teardown(() => rmSync(root, { recursive: true }));
  const saved = `${root}/saved`;
  const locations = { own: `${root}/own`, shared: `${root}/shared`, prepareOwn: async () => false };
  const startDaemon = () => new TerminationLogs(new TaskMemory(locations), saved, silentLogger);
  return { saved, startDaemon, logs: startDaemon() };
}

t.test("the end of a log outlives its pod and the daemon, until the task is gone", async (t) => {
  const { logs, saved, startDaemon } = setUp(t);
  const path = await logs.create(run(0));
  t.equal(statSync(path).mode & 0o777, 0o666);
  writeFileSync(path, "end".padStart(100_000, "x"));
  await logs.release(task);
  t.equal(await startDaemon().read(run(0)), "end".padStart(4_096, "x"));
  logs.retainSaved(() => false);
  t.strictSame(readdirSync(saved), []);
});

t.test("each run has its own log, and a crash loop keeps only the last ones", async (t) => {
  const { logs, saved } = setUp(t);
  for (let restarts = 0; restarts < 10; restarts += 1) {
    writeFileSync(await logs.create(run(restarts)), `run ${restarts}`);
    await logs.read(run(restarts));
  }
  await logs.create(run(10));
  t.equal(await logs.read(run(9)), "run 9");
  t.equal(await logs.read(run(10)), "");
  t.equal(readdirSync(`${saved}/${task}`).length, 2);
});

t.test("a log without its own tmpfs is emptied when it exceeds the limit", async (t) => {
  const { logs } = setUp(t);
  const path = await logs.create(run(0));
  writeFileSync(path, Buffer.alloc(17 * 2 ** 20, "x"));
  logs.emptyOversized();
  t.equal(statSync(path).size, 0);
});
