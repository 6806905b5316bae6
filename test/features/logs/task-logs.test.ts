import t from "tap";
import { containerLabels, MemoryHost, MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import type { LogEntry } from "../../../src/api/contract/index.ts";
import { logsProtocol } from "../../../src/features/logs/log-protocols.ts";
import { TaskLogs } from "../../../src/features/logs/task-logs.ts";
import {
  Cell,
  type Clock,
  nodeId,
  silentLogger,
  type TaskId,
  taskId,
} from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { ClusterState, NodeReport, Task } from "../../../src/model/state/index.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { createMemoryNetwork, serveStream } from "../../../src/transport/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterOf, task, template } from "../../builders.ts";

/** One node with an in-memory runtime. */
function startNode({
  logger = silentLogger,
  self = nodeId("n1"),
  hub = createMemoryNetwork(),
  clock = systemClock as Clock,
} = {}) {
  const host = new MemoryHost({ clock });
  const runtime = new MemoryRuntime({ host, nodeId: self, clusterId: "c1" });
  const network = hub.join(self);
  const state = new Cell<ClusterState>(clusterOf("n1"));
  const observations = new Cell(noObservations);
  const logs = new TaskLogs({
    observations,
    saver: { list: async () => [], read: async () => [] },
    self,
    network,
    runtime,
    state,
    clock,
    logger,
  });
  /** Runs the next container of a task, which prints these lines. */
  const run = async (id: TaskId, restarts: number, ...lines: readonly string[]) => {
    const labels = { [containerLabels.taskId]: id, [containerLabels.restarts]: String(restarts) };
    const request = { taskId: id, name: `${id}-${restarts}`, template: template(), labels };
    const containerId = await runtime.run(request, { signal: new AbortController().signal });
    for (const line of lines) host.print(containerId, "stdout", line);
    return containerId;
  };
  const setTasks = (...tasks: readonly Task[]) => {
    const { index } = state.get();
    const known = new Map(tasks.map((each) => [each.id, each]));
    state.set({ ...state.get(), index: index + 1, tasks: known });
  };
  return { logs, runtime, host, run, setTasks, observations };
}

async function readTexts(
  lines: AsyncIterator<LogEntry>,
  count: number,
): Promise<readonly string[]> {
  const texts: string[] = [];
  while (texts.length < count) {
    const next = await lines.next();
    if (next.done === true) break;
    texts.push(next.value.text);
  }
  return texts;
}

t.test("follow yields the tail, then every new line", async (t) => {
  const { logs, host, run, setTasks } = startNode();
  const first = task();
  const second = task({ id: taskId("t2"), slot: 2 });
  const containerId = await run(first.id, 0, "one", "two", "three");
  setTasks(first);
  const ending = new AbortController();
  const { signal } = ending;
  const lines = logs.read(() => true, { follow: true, tail: 1, signal })[Symbol.asyncIterator]();
  t.strictSame(await readTexts(lines, 1), ["three"]);

  host.crash(await run(second.id, 0, "starting", "no database"), 7);
  setTasks(first, second);
  t.strictSame(await readTexts(lines, 2), ["starting", "no database"], "all lines of a new task");

  host.crash(containerId, 1);
  await run(first.id, 1, "four", "five");
  t.strictSame(await readTexts(lines, 2), ["four", "five"], "all lines of the next container");
  ending.abort();
});

t.test("the runs of a job are read in order", async (t) => {
  const { logs, run, setTasks } = startNode();
  const runs = [2, 1].map((n) => task({ id: taskId(`t${n}`), run: n, createdAtMs: n }));
  for (const { id } of runs) await run(id, 0, `${id} begins`, `${id} ends`);
  setTasks(...runs);
  const { signal } = new AbortController();
  const lines = logs.read(() => true, { follow: false, signal })[Symbol.asyncIterator]();
  t.strictSame(await readTexts(lines, 5), ["t1 begins", "t1 ends", "t2 begins", "t2 ends"]);
});

t.test("an unreachable node is reported once while following", async (t) => {
  const ending = new AbortController();
  let failures = 0;
  const debug = () => {
    failures += 1;
    // One failure for the plain read, and three while following.
    if (failures === 4) ending.abort();
  };
  const { logs, run, setTasks } = startNode({ logger: { ...silentLogger, debug } });
  const localTask = task();
  const remoteTask = task({ id: taskId("t2"), slot: 2, nodeId: nodeId("n2") });
  await run(localTask.id, 0, "one");
  setTasks(localTask, remoteTask);
  const { signal } = new AbortController();
  const entries = await Array.fromAsync(logs.read(() => true, { follow: false, signal }));
  const seen = entries.map(({ task, stream }) => `${task} ${stream}`).sort();
  t.strictSame(seen, ["web.1 stdout", "web.2 missing"]);

  const options = { follow: true, tail: 0, signal: ending.signal };
  const lines = logs.read(({ id }) => id === remoteTask.id, options)[Symbol.asyncIterator]();
  t.match(await lines.next(), { value: { stream: "missing" } });
  t.match(await lines.next(), { done: true }, "retries add no entry");
  t.equal(failures, 4);
});

t.test("with tail 0, a quiet task's next container is read in full", async (t) => {
  const { logs, host, run, setTasks } = startNode();
  const containerId = await run(taskId("t1"), 0, "old");
  setTasks(task());
  const ending = new AbortController();
  const { signal } = ending;
  const lines = logs.read(() => true, { follow: true, tail: 0, signal })[Symbol.asyncIterator]();
  const next = readTexts(lines, 2);
  // Wait until the log is being followed.
  while (host.find(containerId)?.waiters.size === 0) {
    await new Promise((resolve) => setImmediate(resolve));
  }
  host.crash(containerId, 1);
  host.crash(await run(taskId("t1"), 1, "starting", "no database"), 7);
  t.strictSame(await next, ["starting", "no database"]);
  ending.abort();
});

const printed = ["Error one", "fine", "an ERROR two", "error.*three", "fine"];

t.test("each node searches its own logs, and tail counts the matches", async (t) => {
  const hub = createMemoryNetwork();
  const local = startNode({ hub });
  const other = startNode({ hub, self: nodeId("n2") });
  const remoteTask = task({ nodeId: nodeId("n2") });
  const containerId = await other.run(remoteTask.id, 0, ...printed);
  for (const node of [local, other]) node.setTasks(remoteTask);
  const ending = new AbortController();
  const { signal } = ending;
  const found = async (search: { match?: string; tail?: number; untilMs?: number }) => {
    const entries = local.logs.read(() => true, { follow: false, signal, ...search });
    return (await Array.fromAsync(entries)).map(({ text }) => text);
  };
  t.strictSame(await found({ match: "error" }), ["Error one", "an ERROR two", "error.*three"]);
  t.strictSame(await found({ match: "error", tail: 2 }), ["an ERROR two", "error.*three"]);
  t.strictSame(await found({ match: "r.*t" }), ["error.*three"], "the match is literal text");
  t.strictSame(await found({ untilMs: 1 }), []);

  const following = { follow: true, match: "error", tail: 1, signal };
  const lines = local.logs.read(() => true, following)[Symbol.asyncIterator]();
  t.strictSame(await readTexts(lines, 1), ["error.*three"]);
  for (const line of ["fine", "error four"]) other.host.print(containerId, "stderr", line);
  t.strictSame(await readTexts(lines, 1), ["error four"]);
  ending.abort();
});

t.test("a read that fails on another node is reported after its lines", async (t) => {
  const hub = createMemoryNetwork();
  const remoteTask = task({ nodeId: nodeId("n2") });
  const [local, other] = [startNode({ hub }), startNode({ hub, self: remoteTask.nodeId })];
  await other.run(remoteTask.id, 0);
  local.setTasks(remoteTask);
  const line = { stream: "stdout", timeMs: 1, text: "one" } as const;
  other.runtime.logs = async function* () {
    yield line;
    throw new Error("It broke off.");
  };
  const { signal } = new AbortController();
  const entries = await Array.fromAsync(local.logs.read(() => true, { follow: false, signal }));
  t.strictSame(
    entries.map(({ text, reason }) => [text, reason]),
    [
      ["one", undefined],
      ["It broke off.", "unreadable"],
    ],
  );
});

t.test("lines cross to another node in batches, under each id that 0.6 calls", async (t) => {
  const hub = createMemoryNetwork();
  const { signal } = new AbortController();
  const node = startNode({ hub });
  const { id, nodeId: self } = task();
  const texts = Array.from({ length: 100 }, (_, index) => `line ${index}`);
  await node.run(id, 0, ...texts);
  const peer = { network: hub.join(nodeId("n2")), clock: systemClock };
  for (const protocol of ["/skein/logs/1", "/skein/log-search/1", "/skein/log-search/2"]) {
    const call = serveStream(peer, { ...logsProtocol, id: protocol }, async function* () {});
    const frames = await Array.fromAsync(call(self, { taskId: id, follow: false }, { signal }));
    const batches = frames.map((frame) => "failure" in frame || frame.map(({ text }) => text));
    t.strictSame(batches, [texts], protocol);
  }
});

t.test("the log of a stopped container is reopened only when its task changes", async (t) => {
  const clock = new VirtualClock();
  const { logs, runtime, host, run, setTasks, observations } = startNode({ clock });
  const { id, nodeId } = task();
  const report = (restarts: number) => {
    const tasks = [{ taskId: id, phase: "preparing", health: "none", restarts, sinceMs: 0 }];
    const reports = new Map([[nodeId, { tasks } as unknown as NodeReport]]);
    observations.set({ ...noObservations, reports });
  };
  await clock.advance(5_000);
  const printedAtMs = clock.now();
  host.crash(await run(id, 0, "one"), 1);
  setTasks(task());
  report(0);
  const opened = t.capture(runtime, "logs", runtime.logs);
  const ending = new AbortController();
  t.teardown(() => ending.abort());
  const following = logs.read(() => true, { follow: true, signal: ending.signal });
  const texts = readTexts(following[Symbol.asyncIterator](), 2);
  await clock.advance(10_000);
  t.equal(opened.args().at(-1)?.[1].sinceMs, printedAtMs, "the runtime may skip what was read");
  await clock.advance(30_000);
  t.strictSame(opened.args(), []);
  await run(id, 1, "two");
  report(1);
  await clock.advance(0);
  t.strictSame(await texts, ["one", "two"]);
});

t.test("a followed filter gets the earlier matches of a node that returns", async (t) => {
  const hub = createMemoryNetwork();
  const clock = new VirtualClock();
  const local = startNode({ hub, clock });
  const remoteTask = task({ nodeId: nodeId("n2") });
  local.setTasks(remoteTask);
  await clock.advance(5_000);
  const ending = new AbortController();
  t.teardown(() => ending.abort());
  const options = { follow: true, filter: "error", tail: 5, signal: ending.signal };
  const lines = local.logs.read(() => true, options)[Symbol.asyncIterator]();
  t.match(await lines.next(), { value: { stream: "missing" } });
  // The other node's clock is at the start, so that its line is older than the request.
  const other = startNode({ hub, self: remoteTask.nodeId, clock: new VirtualClock() });
  await other.run(remoteTask.id, 0, "an earlier error");
  const texts = readTexts(lines, 1);
  await clock.advance(2_000);
  t.strictSame(await texts, ["an earlier error"]);
});
