import t from "tap";
import { findNextContainer } from "../../src/agent/pod.ts";
import {
  type Container,
  containerLabels,
  type MemoryProcess,
} from "../../src/agent/runtime/index.ts";
import type { HealthCheckSpec, PodContainer, TaskTemplate } from "../../src/model/spec/index.ts";
import { task, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { AgentHarness, only } from "./harness.ts";

const { pod: _, ...container } = template({ exposedPorts: [], image: "tool:1" });

function podMember(name: string, overrides: Partial<PodContainer> = {}): PodContainer {
  return { ...container, role: "companion", name, ...overrides };
}

function pod(...others: readonly PodContainer[]): Partial<TaskTemplate> {
  return { pod: { main: "web", others: [...others] } };
}

const commandCheck: HealthCheckSpec = {
  test: { kind: "command", argv: ["check"] },
  intervalMs: 1_000,
  timeoutMs: 500,
  retries: 3,
  startPeriodMs: 0,
  startIntervalMs: 500,
};

const nameOf = ({ labels }: { readonly labels: Container["labels"] }) =>
  labels[containerLabels.container];
const names = (harness: AgentHarness) => harness.running.map(nameOf);
const restartsOf = (harness: AgentHarness) =>
  harness.running.map(({ labels }) => Number(labels[containerLabels.restarts]));

function idOf(harness: AgentHarness, name: string): string {
  const found = harness.running.find((each) => nameOf(each) === name);
  if (found === undefined) throw new Error(`${name} is not running`);
  return found.id;
}

/** Makes `setup` images exit with this code after a delay. */
function setup(exitCode: number, afterMs = 0) {
  return (harness: () => AgentHarness) => (self: MemoryProcess) => {
    if (!self.request.template.image.startsWith("setup")) return;
    const { clock } = harness();
    const { signal } = new AbortController();
    clock.sleep(afterMs, { signal }).then(
      () => self.exit(exitCode),
      () => undefined,
    );
  };
}

t.test("the containers of a pod", async (t) => {
  t.test("share a network and mounts, and are reported as one task", async (t) => {
    const log = { kind: "volume", target: "/log", readOnly: false } as const;
    const volumesFrom = [{ container: "web", readOnly: true }];
    await using harness = new AgentHarness({
      template: { ...pod(podMember("sidecar", { volumesFrom })), mounts: [log] },
    });
    const agent = await harness.start();
    t.strictSame(names(harness), ["web", "sidecar"]);
    const [web, sidecar] = harness.host.containers;
    t.equal(web?.request.networkOf, undefined);
    t.equal(sidecar?.request.networkOf, web?.id);
    t.strictSame(sidecar?.request.volumesFrom, [{ containerId: web?.id, readOnly: true }]);
    t.equal(sidecar?.request.name, "shop-web-1-t1-sidecar");
    matchWhole(t, only(agent.statuses.get()), {
      phase: "running",
      containerId: web?.id,
      endpoints: [{ target: 80 }],
      containers: [
        { name: "web", role: "main", state: "running" },
        { name: "sidecar", role: "companion", state: "running", containerId: sidecar?.id },
      ],
    });
  });

  t.test("start after the init containers, which run in order", async (t) => {
    const program = setup(0, 1_000)(() => harness);
    const first = podMember("first", { role: "init", image: "setup:1" });
    const second = podMember("second", { role: "init", image: "setup:2" });
    await using harness = new AgentHarness({
      template: pod(podMember("sidecar"), first, second),
      host: { program },
    });
    const agent = await harness.start();
    t.strictSame(names(harness), ["first"]);
    matchWhole(t, only(agent.statuses.get()), { phase: "starting", endpoints: [] });
    await harness.clock.advance(1_000);
    t.strictSame(names(harness), ["second"]);
    matchWhole(t, only(agent.statuses.get()).containers, [
      { name: "first", role: "init", state: "succeeded", exitCode: 0 },
      { name: "second", state: "running" },
      { name: "web", state: "waiting" },
      { name: "sidecar", state: "waiting" },
    ]);
    await harness.clock.advance(1_000);
    t.strictSame(names(harness), ["web", "sidecar"]);
    t.equal(only(agent.statuses.get()).phase, "running");
    t.equal(harness.host.containers.length, 4, "init containers are kept for their logs");
  });

  t.test("do not start until a failing init container succeeds on retry", async (t) => {
    let exitCode = 3;
    const program = (self: MemoryProcess) => {
      if (self.request.template.image === "setup:1") self.exit(exitCode);
    };
    const init = podMember("migrate", { role: "init", image: "setup:1" });
    await using harness = new AgentHarness({ template: pod(init), host: { program } });
    const agent = await harness.start();
    await harness.clock.advance(500);
    t.strictSame(names(harness), []);
    t.match(only(agent.statuses.get()), {
      message: "The container migrate exited (exit code 3).",
      exitCode: 3,
    });
    exitCode = 0;
    await harness.clock.advance(5_000);
    t.strictSame(names(harness), ["web"]);
    t.ok(only(agent.statuses.get()).restarts > 0);
  });

  const withCheck = { healthCheck: commandCheck };
  for (const [cause, sidecar] of [
    ["an exited sidecar", podMember("sidecar")],
    ["an unhealthy sidecar", podMember("sidecar", withCheck)],
  ] as const) {
    t.test(
      `fail permanently with ${cause}, and are stopped once the result is committed`,
      async (t) => {
        const restart = { condition: "none", delayMs: 0, windowMs: 0 } as const;
        const program = (self: MemoryProcess) => self.onSignal(() => self.exit(0));
        const exec = () => ({ exitCode: 1, output: "sick" });
        const template = { ...pod(sidecar), restart };
        await using harness = new AgentHarness({ template, host: { program, exec } });
        const before = await harness.start();
        if (sidecar.healthCheck === undefined) harness.host.crash(idOf(harness, "sidecar"), 1);
        await harness.clock.advance(120_000);
        const { phase, message } = only(before.statuses.get());
        t.equal(phase, "failed");
        t.match(message, "sidecar");
        await before[Symbol.asyncDispose]();

        const restarted = await harness.start();
        await harness.clock.advance(60_000);
        t.match(
          only(restarted.statuses.get()),
          { phase, message },
          "a restarted daemon reports the same",
        );
        harness.setTasks(task({ result: { outcome: "failed", message, atMs: 0 } }));
        await harness.clock.advance(60_000);
        t.strictSame(names(harness), []);
        t.equal(harness.host.containers.length, 2, "they are kept for their logs");
        await restarted[Symbol.asyncDispose]();

        const next = await harness.start();
        await harness.clock.advance(60_000);
        t.match(
          only(next.statuses.get()),
          { phase, message },
          "regardless of the main container's exit code",
        );
        t.strictSame(names(harness), []);
      },
    );
  }

  for (const dying of ["web", "sidecar"]) {
    t.test(`restart together when ${dying} exits`, async (t) => {
      await using harness = new AgentHarness({ template: pod(podMember("sidecar")) });
      const agent = await harness.start();
      await harness.clock.advance(2_000);
      const before = idOf(harness, "web");
      harness.host.crash(idOf(harness, dying), 1);
      await harness.clock.advance(0);
      t.strictSame(names(harness), ["web", "sidecar"]);
      t.strictSame(restartsOf(harness), [1, 1]);
      t.equal(idOf(harness, "web"), before, "the container is reused");
      t.equal(harness.host.containers.length, 2, "no leftovers remain");
      t.match(only(agent.statuses.get()), { phase: "running", restarts: 1 });
    });

    t.test(`restart together when ${dying} is removed externally`, async (t) => {
      const others = [podMember("sidecar"), podMember("last")];
      await using harness = new AgentHarness({ template: pod(...others) });
      await harness.start();
      await harness.clock.advance(2_000);
      harness.host.remove(idOf(harness, dying));
      await harness.clock.advance(0);
      t.strictSame(names(harness), ["web", "sidecar", "last"]);
      t.strictSame(restartsOf(harness), [1, 1, 1]);
    });
  }

  t.test("keep running after a sidecar completes", async (t) => {
    const restart = { condition: "on-failure", delayMs: 0, windowMs: 0 } as const;
    await using harness = new AgentHarness({
      template: pod(podMember("warm-up", { restart }), podMember("sidecar")),
    });
    const agent = await harness.start();
    harness.host.crash(idOf(harness, "warm-up"), 0);
    await harness.clock.advance(1_000);
    t.strictSame(names(harness), ["web", "sidecar"]);
    matchWhole(t, only(agent.statuses.get()), {
      phase: "running",
      restarts: 0,
      containers: [{}, { name: "warm-up", state: "succeeded" }, {}],
    });
  });

  t.test("are stopped when the main container completes", async (t) => {
    const restart = { condition: "on-failure", delayMs: 0, windowMs: 0 } as const;
    await using harness = new AgentHarness({ template: { ...pod(podMember("sidecar")), restart } });
    const agent = await harness.start();
    harness.host.crash(idOf(harness, "web"), 0);
    await harness.clock.advance(0);
    t.strictSame(names(harness), []);
    const { phase, containers } = only(agent.statuses.get());
    t.equal(phase, "completed");
    const kept = harness.host.containers.map(({ id }) => id);
    t.strictSame(
      containers?.map(({ containerId }) => containerId),
      kept,
      "they are kept for their logs",
    );
    t.equal(kept.length, 2);
  });

  t.test("are stopped even if the result is already committed", async (t) => {
    const restart = { condition: "none", delayMs: 0, windowMs: 0 } as const;
    const program = (self: MemoryProcess) => self.onSignal(() => undefined);
    const slow = { ...pod(podMember("sidecar", { stopGracePeriodMs: 3_000 })), restart };
    await using harness = new AgentHarness({ template: slow, host: { program } });
    const first = await harness.start();
    harness.host.crash(idOf(harness, "web"), 0);
    await first[Symbol.asyncDispose]();
    harness.setTasks(task({ result: { outcome: "succeeded", message: "", atMs: 0 } }));
    await harness.start();
    await harness.clock.advance(4_000);
    t.strictSame(names(harness), []);
    t.equal(harness.host.containers.length, 2, "they are kept for their logs");
  });

  t.test("are stopped together, the main container last", async (t) => {
    const stopped: (string | undefined)[] = [];
    const program = (self: MemoryProcess) =>
      self.onSignal(() => {
        stopped.push(self.request.labels[containerLabels.container]);
        self.exit(0);
      });
    await using harness = new AgentHarness({
      template: pod(podMember("a"), podMember("b")),
      host: { program },
    });
    await harness.start();
    harness.setTasks(task({ desired: "stopped", stoppedAtIndex: 9 }));
    await harness.clock.advance(11_000);
    t.strictSame(stopped, ["a", "b", "web"]);
    t.equal(harness.host.containers.length, 0);
  });

  t.test("are healthy when all checked containers are", async (t) => {
    let isHealthy = false;
    const exec = () => ({ exitCode: isHealthy ? 0 : 1, output: "not yet" });
    const sidecar = podMember("sidecar", {
      healthCheck: { ...commandCheck, startPeriodMs: 9_000 },
    });
    await using harness = new AgentHarness({ template: pod(sidecar), host: { exec } });
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    t.match(only(agent.statuses.get()), { phase: "running", health: "starting" });
    isHealthy = true;
    await harness.clock.advance(1_000);
    t.equal(only(agent.statuses.get()).health, "healthy");
    isHealthy = false;
    await harness.clock.advance(10_000);
    t.ok(
      restartsOf(harness).every((restarts) => restarts > 0),
      "one unhealthy container restarts all",
    );
  });

  t.test("are probed on the pod's ports", async (t) => {
    const healthCheck = { ...commandCheck, test: { kind: "tcp", port: 80 } } as const;
    await using harness = new AgentHarness({
      template: pod(podMember("sidecar", { healthCheck })),
    });
    const agent = await harness.start();
    await harness.clock.advance(1_000);
    t.equal(only(agent.statuses.get()).health, "healthy");
  });

  t.test("wait for the health of their declared dependencies", async (t) => {
    let isHealthy = false;
    const exec = () => ({ exitCode: isHealthy ? 0 : 1, output: "" });
    const template = {
      ...pod(podMember("client", { startsAfterHealthy: ["web"] })),
      healthCheck: { ...commandCheck, startPeriodMs: 60_000 },
    };
    await using harness = new AgentHarness({ template, host: { exec } });
    await harness.start();
    await harness.clock.advance(3_000);
    t.strictSame(names(harness), ["web"]);
    isHealthy = true;
    await harness.clock.advance(1_000);
    t.strictSame(names(harness), ["web", "client"]);
  });

  t.test("wait for all their images before the first one starts", async (t) => {
    await using harness = new AgentHarness({
      template: pod(podMember("sidecar", { image: "nowhere:1" })),
    });
    harness.host.missingImages.add("nowhere:1");
    const agent = await harness.start();
    t.strictSame(names(harness), []);
    t.match(only(agent.statuses.get()).message, /nowhere:1 is not on this machine/);
    harness.host.missingImages.clear();
    await harness.clock.advance(5_000);
    t.strictSame(names(harness), ["web", "sidecar"]);
  });
});

t.test("a restarted daemon", async (t) => {
  t.test("adopts a running pod unchanged", async (t) => {
    await using harness = new AgentHarness({ template: pod(podMember("sidecar")) });
    const first = await harness.start();
    const ids = harness.running.map(({ id }) => id);
    await first[Symbol.asyncDispose]();
    const second = await harness.start();
    t.strictSame(
      harness.running.map(({ id }) => id),
      ids,
    );
    t.match(only(second.statuses.get()), { phase: "running", restarts: 0 });
  });

  t.test("resumes a partly started pod", async (t) => {
    const program = setup(0, 5_000)(() => harness);
    const init = podMember("migrate", { role: "init", image: "setup:1" });
    await using harness = new AgentHarness({
      template: pod(init, podMember("sidecar")),
      host: { program },
    });
    const first = await harness.start();
    const migrating = idOf(harness, "migrate");
    await first[Symbol.asyncDispose]();
    await harness.clock.advance(2_000);
    await harness.start();
    t.equal(idOf(harness, "migrate"), migrating, "the init container does not run twice");
    await harness.clock.advance(4_000);
    t.strictSame(names(harness), ["web", "sidecar"]);
    t.strictSame(restartsOf(harness), [0, 0]);
  });
});

t.test("a removed init container does not run again once a later container exists", async (t) => {
  const podSpec = template(pod(podMember("setup", { role: "init" }), podMember("side")));
  t.equal(findNextContainer(podSpec, new Map([["side", {} as Container]]))?.name, "web");
});
