import t from "tap";
import { AgentHarness } from "../../agent/harness.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "./alert-harness.ts";

/** The remedies that are shown `laterMs` after a real agent has seen these exits. */
async function remedies(
  exitCodes: readonly number[],
  { runMs = 3_600_000, laterMs = 0, delayMs = 0 },
) {
  const restart = { condition: "any", delayMs, windowMs: 0 } as const;
  const world = new FakeCluster(["n1"]);
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: template({ restart }) });
  world.run(10_000);
  let exit: (code: number) => void = () => undefined;
  await using agentHarness = new AgentHarness({
    tasks: [...world.state.tasks.values()],
    host: {
      program: (process) => {
        exit = process.exit;
      },
    },
  });
  const agent = await agentHarness.start();
  for (const code of exitCodes) {
    await agentHarness.clock.advance(runMs);
    exit(code);
  }
  await agentHarness.clock.advance(1_000);
  const harness = new AlertHarness(world);
  harness.reportOverrides.set("n1", {
    tasks: agent.statuses.get().map((each) => ({ ...each, sinceMs: world.now })),
  });
  harness.inputOverrides = { nowMs: world.now + laterMs };
  return harness
    .alerts()
    .map(({ remedy }) => remedy)
    .join();
}

t.test("a command that keeps finishing raises an alert, however long it runs", async (t) => {
  for (const runMs of [45_000, 3_600_000])
    t.match(await remedies([0, 0], { runMs, laterMs: runMs }), 'restart: "no"');
});

t.test("a single, past or intended repetition raises no alert", async (t) => {
  t.equal(await remedies([1, 0], { laterMs: 60_000 }), "");
  t.equal(await remedies([0, 0], { laterMs: 3 * 3_600_000 }), "");
  t.equal(await remedies([0, 0], { laterMs: 60_000, delayMs: 1_000 }), "");
});
