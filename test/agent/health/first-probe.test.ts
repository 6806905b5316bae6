// When a health check's command runs for the first time.

import t, { type Test } from "tap";
import type { ListeningSocket } from "../../../src/agent/index.ts";
import type { HealthCheckSpec } from "../../../src/model/spec/index.ts";
import { healthCheck } from "../containers.ts";
import { AgentHarness, only } from "../harness.ts";

type Scenario = {
  readonly check?: Partial<HealthCheckSpec>;
  readonly exposedPorts?: number[];
  readonly areSocketsReadable?: boolean;
};

/** Starts a container that listens on nothing yet. Its check passes as soon as it runs. */
async function start(t: Test, scenario: Scenario = {}) {
  const { check, exposedPorts = [5672], areSocketsReadable = true } = scenario;
  const test: HealthCheckSpec["test"] = { kind: "command", argv: ["ping"] };
  const harness = new AgentHarness({
    template: {
      exposedPorts,
      healthCheck: { ...healthCheck, test, intervalMs: 30_000, ...check },
    },
    host: { exec: () => ({ exitCode: 0, output: "" }) },
  });
  t.teardown(() => harness[Symbol.asyncDispose]());
  harness.hasProcesses = true;
  const sockets: ListeningSocket[] = [];
  const createSocketScanner = () => ({
    fingerprint: async () => String(sockets.length),
    listeners: async () => (areSocketsReadable ? sockets : undefined),
  });
  const { statuses } = await harness.start({ createSocketScanner });
  const healthAfter = async (ms: number) => {
    await harness.clock.advance(ms);
    return only(statuses.get()).health;
  };
  return { sockets, healthAfter };
}

t.test("the command waits until the container opens any port", async (t) => {
  const { sockets, healthAfter } = await start(t);
  t.equal(await healthAfter(3_000), "starting");
  sockets.push({ protocol: "tcp", address: "127.0.0.1", port: 5672 });
  t.equal(await healthAfter(1_000), "starting", "a temporary server on loopback does not count");
  sockets.push({ protocol: "tcp", address: "0.0.0.0", port: 4369 });
  t.equal(await healthAfter(300), "healthy");
});

const limits: readonly (readonly [string, Partial<HealthCheckSpec>, number])[] = [
  ["after ten seconds", {}, 10_000],
  ["after a shorter interval", { intervalMs: 2_000 }, 2_000],
  ["after the start interval", { startPeriodMs: 60_000, startIntervalMs: 1_000 }, 1_000],
];
for (const [when, check, limitMs] of limits) {
  t.test(`if no port opens, the command runs ${when}`, async (t) => {
    const { healthAfter } = await start(t, { check });
    t.equal(await healthAfter(limitMs - 100), "starting");
    t.equal(await healthAfter(200), "healthy");
  });
}

const immediate: Readonly<Record<string, Scenario>> = {
  "the container declares no port": { exposedPorts: [] },
  "its sockets cannot be read": { areSocketsReadable: false },
  "the daemon makes the check": { check: { test: { kind: "tcp", port: 80 } }, exposedPorts: [80] },
};
for (const [condition, scenario] of Object.entries(immediate)) {
  t.test(`the check runs at once if ${condition}`, async (t) => {
    const { healthAfter } = await start(t, scenario);
    t.equal(await healthAfter(0), "healthy");
  });
}
