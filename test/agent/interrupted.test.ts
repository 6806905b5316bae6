import t from "tap";
import { RuntimeError } from "../../src/agent/runtime/errors.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import { maxClusterVersion } from "../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../builders.ts";
import { AgentHarness, only } from "./harness.ts";

const never = { condition: "none", delayMs: 0, windowMs: 0 } as const;
const onFailure = { condition: "on-failure", maxAttempts: 1, delayMs: 5_000, windowMs: 0 } as const;

t.test("a container interrupted by an engine restart or a reboot", async (t) => {
  const kinds: Readonly<Record<string, Pick<TaskTemplate, "restart">>> = {
    "an on-failure service": { restart: onFailure },
    "a job": { restart: never },
  };
  for (const [name, template] of Object.entries(kinds)) {
    for (const exitCode of [0, 143, 255]) {
      t.test(`restarts immediately in ${name}, with exit code ${exitCode}`, async (t) => {
        await using harness = new AgentHarness({
          template,
          tasks: [task(name === "a job" ? { run: 1 } : {})],
        });
        const agent = await harness.start();
        for (const interruptions of [1, 2, 3]) {
          await harness.clock.advance(500);
          harness.host.reboot({ exitCode });
          await harness.clock.advance(100);
          t.equal(harness.running.length, 1);
          t.match(only(agent.statuses.get()), {
            phase: "running",
            restarts: interruptions,
            interruptions,
            message: /ended with the container engine or the machine/,
          });
        }
      });
    }
  }

  t.test("is restarted by a daemon that was down too", async (t) => {
    await using harness = new AgentHarness({
      template: { restart: never },
      tasks: [task({ run: 1 })],
    });
    const first = await harness.start();
    await first[Symbol.asyncDispose]();
    harness.host.reboot({ exitCode: 0 });
    const second = await harness.start();
    await harness.clock.advance(100);
    t.equal(harness.running.length, 1);
    t.match(only(second.statuses.get()), { phase: "running", restarts: 1 });
  });

  t.test("fails without a restart if its service has no restart policy", async (t) => {
    await using harness = new AgentHarness({ template: { restart: never } });
    const agent = await harness.start();
    harness.host.reboot({ exitCode: 0 });
    await harness.clock.advance(60_000);
    t.equal(harness.running.length, 0);
    t.match(only(agent.statuses.get()), { phase: "failed", restarts: 0, interruptions: 1 });
  });

  t.test("fails without a restart if it is a migration", async (t) => {
    await using harness = new AgentHarness({ tasks: [] });
    const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
    const dependsOn = [
      { service: "web", condition: "completed", isRequired: true, restart: false } as const,
    ];
    const specs = [
      serviceSpec({ mode, template: template({ restart: never }) }),
      serviceSpec({ name: "app", dependsOn }),
    ];
    const cluster = { ...clusterOf("n1"), rules: maxClusterVersion };
    harness.state.set(applyAll([{ kind: "put_services", specs, nowMs: 0 }], cluster));
    harness.setTasks(task({ run: 1 }));
    const agent = await harness.start();
    harness.host.reboot({ exitCode: 0 });
    await harness.clock.advance(60_000);
    t.equal(harness.running.length, 0);
    t.match(only(agent.statuses.get()), { phase: "failed", restarts: 0, interruptions: 1 });
  });

  t.test("is distinguished from a normal exit", async (t) => {
    await using harness = new AgentHarness({ template: { restart: onFailure } });
    const agent = await harness.start();
    harness.crash(0);
    await harness.clock.advance(60_000);
    t.equal(harness.running.length, 0);
    t.equal(only(agent.statuses.get()).phase, "completed");
  });
});

t.test("a successful start clears a start error, but keeps an exit reason", async (t) => {
  await using harness = new AgentHarness();
  for (const { template } of harness.state
    .get()
    .services.values()
    .map(({ spec }) => spec)) {
    harness.host.missingImages.add(template.image);
  }
  const agent = await harness.start();
  await harness.clock.advance(500);
  t.match(only(agent.statuses.get()), { phase: "preparing", message: /cannot be pulled/ });
  harness.host.missingImages.clear();
  await harness.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: "" });
  harness.crash(3);
  await harness.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: /exit code 3/ });
});

t.test("engine errors are retried silently at first, then count as failed starts", async (t) => {
  let isBroken = true;
  const startDelayMs = () => {
    if (isBroken) throw new RuntimeError("engine_unreachable", "containerd is unavailable.");
    return 0;
  };
  await using harness = new AgentHarness({ host: { startDelayMs } });
  const agent = await harness.start();
  await harness.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { restarts: 0, message: "" });
  await harness.clock.advance(20_000);
  t.match(only(agent.statuses.get()), { startFailures: 1, message: /containerd is unavailable/ });
  isBroken = false;
  await harness.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: "" });
});

t.test(
  "the engine is reported up only after the exits during its outage are published",
  async (t) => {
    await using harness = new AgentHarness({
      template: { restart: never },
      tasks: [task({ run: 1 })],
    });
    const agent = await harness.start();
    const transitions: string[] = [];
    agent.isEngineDown.subscribe(() => {
      transitions.push(`${agent.isEngineDown.get()} ${only(agent.statuses.get()).restarts}`);
    });
    harness.host.isReachable = false;
    harness.host.reboot();
    await harness.clock.advance(60_000);
    harness.host.isReachable = true;
    await harness.clock.advance(10_000);
    t.strictSame(transitions, ["true 0", "false 1"]);
  },
);

t.test("a container that runs without its network is replaced", async (t) => {
  await using harness = new AgentHarness({ template: { restart: onFailure } });
  const agent = await harness.start();
  await harness.clock.advance(500);
  const id = harness.running[0]?.id ?? "";
  harness.host.disconnect(id);
  await harness.clock.advance(100);
  t.match(only(agent.statuses.get()), { message: /the engine ran it without its network/ });
  await harness.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", restarts: 1 });
  t.equal(harness.host.find(id), undefined, "the old container is removed");
});
