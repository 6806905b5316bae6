import t from "tap";
import type { TaskIncident } from "../../src/agent/incident.ts";
import type { MemoryCommand } from "../../src/agent/runtime/index.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import { isServing } from "../../src/model/state/index.ts";
import { task } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { noRestart } from "./containers.ts";
import { AgentHarness, only } from "./harness.ts";

const hooks = ["first", "second"].map((name) => ({ command: [name, "hunter2"], environment: {} }));

/** Creates a node whose hooks run until the test ends them. */
function createNode(template: Partial<TaskTemplate>) {
  const commands: MemoryCommand[] = [];
  const harness = new AgentHarness({
    template,
    host: { command: (each) => void commands.push(each) },
  });
  return Object.assign(harness, {
    startedHooks: () => commands.map(({ request }) => request.argv[0]).join(" "),
    async end(exitCode: number, output = "") {
      await commands.at(-1)?.print("stderr", output);
      commands.at(-1)?.exit(exitCode);
      await harness.clock.advance(0);
    },
  });
}

t.test("a container serves only after its post_start hooks finish, on every start", async (t) => {
  await using harness = createNode({ postStart: hooks });
  const { statuses } = await harness.start();
  t.equal(harness.startedHooks(), "first");
  await harness.end(0);
  t.match(only(statuses.get()), {
    health: "starting",
    message: "Its post_start hook 2 (second) runs.",
  });
  await harness.end(0);
  t.ok(isServing(only(statuses.get())));
  harness.crash();
  await harness.clock.advance(0);
  t.equal(harness.startedHooks(), "first second first");
  t.notOk(isServing(only(statuses.get())));
});

t.test("a restarted daemon runs only the unfinished hooks", async (t) => {
  await using harness = createNode({ postStart: hooks });
  const runCounters = { hooks: new Map(), kills: new Map() };
  const first = await harness.start({ runCounters });
  await harness.end(0);
  await first[Symbol.asyncDispose]();
  await harness.start({ runCounters });
  t.equal(harness.startedHooks(), "first second second");
  harness.setTasks();
  await harness.clock.advance(0);
  t.equal(runCounters.hooks.size, 0);
});

t.test("a hook that fails or times out fails its container", async (t) => {
  await using harness = createNode({ postStart: hooks });
  const { statuses } = await harness.start();
  await harness.end(2, "no\ndatabase");
  await harness.clock.advance(2_000);
  t.match(only(statuses.get()), {
    restarts: 1,
    message: /^The container was stopped: .*1 \(first\) failed.* status 2.*"no database"/,
  });

  await using once = createNode({ postStart: hooks, restart: noRestart });
  const agent = await once.start();
  await once.clock.advance(602_000);
  t.match(only(agent.statuses.get()), { phase: "failed", message: /Timed out after 600 s/ });
});

t.test("a hook killed by its container's exit does not count as a failure", async (t) => {
  await using harness = createNode({ postStart: hooks, restart: noRestart });
  const { statuses } = await harness.start();
  await harness.end(137);
  harness.crash(0);
  await harness.clock.advance(5_000);
  t.equal(only(statuses.get()).phase, "completed");
});

t.test("pre_stop hooks run after the drain and share one grace period", async (t) => {
  await using harness = createNode({ preStop: hooks, stopGracePeriodMs: 4_000 });
  const incidents: TaskIncident[] = [];
  await harness.start({ onIncident: (each) => incidents.push(each) });
  harness.setTasks(task({ desired: "stopped" }));
  await harness.clock.advance(1_000);
  t.equal(harness.startedHooks(), "");
  harness.drained.set(new Set([task().id]));
  await harness.clock.advance(3_000);
  await harness.end(0);
  await harness.clock.advance(999);
  t.equal(harness.running.length, 1);
  await harness.clock.advance(1);
  t.equal(harness.running.length, 0);
  matchWhole(t, incidents, [
    { reason: "HookFailed", message: /2 \(second\).*4 s\. Raise stop_grace/ },
  ]);
});
