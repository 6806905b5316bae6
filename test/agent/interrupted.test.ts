import t from "tap";
import { RuntimeError } from "../../src/agent/runtime/errors.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import { task } from "../builders.ts";
import { only, Rig } from "./rig.ts";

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
        await using rig = new Rig({
          template,
          tasks: [task(name === "a job" ? { run: 1 } : {})],
        });
        const agent = await rig.start();
        for (const interruptions of [1, 2, 3]) {
          await rig.clock.advance(500);
          rig.machine.reboot({ exitCode });
          await rig.clock.advance(100);
          t.equal(rig.running.length, 1);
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
    await using rig = new Rig({ template: { restart: never }, tasks: [task({ run: 1 })] });
    const first = await rig.start();
    await first[Symbol.asyncDispose]();
    rig.machine.reboot({ exitCode: 0 });
    const second = await rig.start();
    await rig.clock.advance(100);
    t.equal(rig.running.length, 1);
    t.match(only(second.statuses.get()), { phase: "running", restarts: 1 });
  });

  t.test("fails without a restart if its service has no restart policy", async (t) => {
    await using rig = new Rig({ template: { restart: never } });
    const agent = await rig.start();
    rig.machine.reboot({ exitCode: 0 });
    await rig.clock.advance(60_000);
    t.equal(rig.running.length, 0);
    t.match(only(agent.statuses.get()), { phase: "failed", restarts: 0, interruptions: 1 });
  });

  t.test("is distinguished from a normal exit", async (t) => {
    await using rig = new Rig({ template: { restart: onFailure } });
    const agent = await rig.start();
    rig.crash(0);
    await rig.clock.advance(60_000);
    t.equal(rig.running.length, 0);
    t.equal(only(agent.statuses.get()).phase, "completed");
  });
});

t.test("a successful start clears a start error, but keeps an exit reason", async (t) => {
  await using rig = new Rig();
  for (const { template } of rig.state
    .get()
    .services.values()
    .map(({ spec }) => spec)) {
    rig.machine.missingImages.add(template.image);
  }
  const agent = await rig.start();
  await rig.clock.advance(500);
  t.match(only(agent.statuses.get()), { phase: "preparing", message: /cannot be pulled/ });
  rig.machine.missingImages.clear();
  await rig.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: "" });
  rig.crash(3);
  await rig.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: /exit code 3/ });
});

t.test("engine errors are retried silently at first, then count as failed starts", async (t) => {
  let isBroken = true;
  const startDelayMs = () => {
    if (isBroken) throw new RuntimeError("engine_unreachable", "containerd is unavailable.");
    return 0;
  };
  await using rig = new Rig({ machine: { startDelayMs } });
  const agent = await rig.start();
  await rig.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { restarts: 0, message: "" });
  await rig.clock.advance(20_000);
  t.match(only(agent.statuses.get()), { startFailures: 1, message: /containerd is unavailable/ });
  isBroken = false;
  await rig.clock.advance(10_000);
  t.match(only(agent.statuses.get()), { phase: "running", message: "" });
});

t.test(
  "the engine is reported up only after the exits during its outage are published",
  async (t) => {
    await using rig = new Rig({ template: { restart: never }, tasks: [task({ run: 1 })] });
    const agent = await rig.start();
    const told: string[] = [];
    agent.isEngineDown.subscribe(() => {
      told.push(`${agent.isEngineDown.get()} ${only(agent.statuses.get()).restarts}`);
    });
    rig.machine.isReachable = false;
    rig.machine.reboot();
    await rig.clock.advance(60_000);
    rig.machine.isReachable = true;
    await rig.clock.advance(10_000);
    t.strictSame(told, ["true 0", "false 1"]);
  },
);
