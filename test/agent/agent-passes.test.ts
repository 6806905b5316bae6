import t, { type Test } from "tap";
import { startAgent, startImagePrefetch } from "../../src/agent/index.ts";
import { containerLabels, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { Cell, nodeId, silentLogger, taskId } from "../../src/lib/index.ts";
import type { TaskStatus } from "../../src/model/state/index.ts";
import { applyAll, serviceSpec, task, template } from "../builders.ts";
import { healthCheck } from "./containers.ts";
import { AgentHarness } from "./harness.ts";
import { WatchedClock } from "./watched-clock.ts";

const self = nodeId("n1");

/** Starts an agent and counts its listings, saves, probes and reports. */
async function startInstrumentedAgent(t: Test, harness: AgentHarness) {
  const clock = new WatchedClock();
  const counts = { lists: 0, saves: 0, probes: 0, reports: 0 };
  const warnings: string[] = [];
  const runtime = new MemoryRuntime({ host: harness.host, nodeId: self, clusterId: "c1" });
  const list = runtime.list.bind(runtime);
  runtime.list = async (options) => {
    counts.lists += 1;
    await clock.sleep(harness.listMs, options);
    return await list(options);
  };
  const probe = async () => {
    counts.probes += 1;
    return harness.probeResult;
  };
  const saveState = async () => {
    counts.saves += 1;
  };
  const agent = await startAgent({
    self,
    clusterId: new Cell("c1"),
    state: harness.state,
    saveState,
    runtime,
    probes: { http: probe, tcp: probe },
    isSettled: harness.isSettled,
    drained: () => false,
    drainChanged: harness.drained,
    clock,
    logger: { ...silentLogger, warn: (_, message) => warnings.push(message) },
  });
  t.teardown(() => agent[Symbol.asyncDispose]());
  agent.statuses.subscribe(() => {
    counts.reports += 1;
  });
  await clock.advance(0);
  return { agent, clock, counts, warnings };
}

t.test("an idle agent lists every 30 s and ignores the tasks of other nodes", async (t) => {
  const [first, second] = [task(), task({ id: taskId("t2"), slot: 2 })];
  const harness = new AgentHarness({ tasks: [first, second] });
  const { clock, counts } = await startInstrumentedAgent(t, harness);
  t.equal(harness.running[0]?.labels[containerLabels.clusterId], "c1");
  const before = { ...counts };
  harness.setTasks(first, second, task({ id: taskId("t3"), nodeId: nodeId("n2") }));
  await clock.advance(25_000);
  t.strictSame(counts, before);
  await clock.advance(10_000);
  t.strictSame(counts, { ...before, lists: before.lists + 1 });
  harness.setTasks(first, { ...second, desired: "stopped" });
  t.equal(counts.saves, before.saves + 1, "a change to a local task is persisted immediately");
});

t.test("a draining task is not probed, and is stopped at its drain timeout", async (t) => {
  const harness = new AgentHarness({ template: { healthCheck } });
  const { clock, counts } = await startInstrumentedAgent(t, harness);
  await clock.advance(500);
  harness.setTasks(task({ desired: "stopped" }));
  await clock.advance(0);
  const before = { ...counts };
  await clock.advance(9_999);
  t.strictSame(counts, before);
  await clock.advance(1);
  t.strictSame(harness.running, []);
});

t.test("a disposed agent leaves no timers or subscriptions", async (t) => {
  const second = task({ id: taskId("t2"), slot: 2 });
  const harness = new AgentHarness({ template: { healthCheck }, tasks: [task(), second] });
  const { agent, clock, counts } = await startInstrumentedAgent(t, harness);
  for (const stoppedAtIndex of [1, 2]) {
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex }), second);
    await clock.advance(0);
  }
  await agent[Symbol.asyncDispose]();
  const before = { ...counts };
  harness.setTasks();
  await clock.advance(0);
  t.strictSame([counts, clock.sleepers], [before, 0]);
});

t.test("the engine counts as down 15 s after the first failed listing began", async (t) => {
  for (const listMs of [14_999, 15_000]) {
    const harness = new AgentHarness();
    harness.listMs = listMs;
    harness.host.isReachable = false;
    const { agent, clock, warnings } = await startInstrumentedAgent(t, harness);
    await clock.advance(listMs);
    t.equal(agent.isEngineDown.get(), listMs === 15_000);
    t.strictSame([agent.statuses.get(), warnings], [[], ["agent pass failed; will retry"]]);
  }
});

t.test("short engine outages do not accumulate", async (t) => {
  const harness = new AgentHarness();
  const { agent, clock } = await startInstrumentedAgent(t, harness);
  for (const isReachable of [false, true, false]) {
    harness.host.isReachable = isReachable;
    harness.drained.set(new Set());
    await clock.advance(12_000);
    t.equal(agent.isEngineDown.get(), false);
  }
});

t.test("detects the removal of a container that was never listed", async (t) => {
  const harness = new AgentHarness();
  harness.listMs = 100;
  const { agent, clock } = await startInstrumentedAgent(t, harness);
  await clock.advance(150);
  harness.host.remove(harness.running[0]?.id ?? "");
  await clock.advance(1_000);
  t.strictSame(
    agent.statuses.get().map(({ restarts, message }) => [restarts, message]),
    [[1, "The container was removed from outside."]],
  );
});

t.test(
  "an image is prefetched once, and the pull is cancelled when no longer needed",
  async (t) => {
    const { state } = new AgentHarness();
    const clock = new WatchedClock();
    const put = (image: string) => {
      const spec = serviceSpec({
        template: template({ image }),
        update: { ...serviceSpec().update, order: "stop-first" },
      });
      state.set(applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }], state.get()));
      return clock.advance(0);
    };
    const pulls: AbortSignal[] = [];
    const ensureImage = (_: string, { signal }: { readonly signal: AbortSignal }) => {
      pulls.push(signal);
      return clock.sleep(60_000, { signal });
    };
    const statuses = new Cell<readonly TaskStatus[]>([]);
    const prefetcher = startImagePrefetch({
      self,
      state,
      statuses,
      clock,
      logger: silentLogger,
      runtime: { ensureImage },
    });
    const published: string[] = [];
    prefetcher.images.subscribe(() =>
      published.push(
        prefetcher.images
          .get()
          .map(({ image }) => image)
          .join(),
      ),
    );
    await put("web:2");
    statuses.set([]);
    await put("web:3");
    t.strictSame(
      pulls.map(({ aborted }) => aborted),
      [true, false],
    );
    prefetcher[Symbol.dispose]();
    await put("web:4");
    t.strictSame([published, clock.sleepers], [["web:2", "web:3"], 0]);
  },
);
