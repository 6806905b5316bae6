// The port check of a Compose service that only an Ingress routes to.

import t, { type Test } from "tap";
import { Cell, nodeId, taskId } from "../../../src/lib/index.ts";
import { withObject } from "../../../src/model/state/objects/edit-objects.ts";
import { task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { AgentHarness, only } from "../harness.ts";

const predecessor = task({ id: taskId("t0"), nodeId: nodeId("n2"), createdAtIndex: 1 });

/** The task's port 80 is closed. `listens` and `predecessorListens` are the open ports. */
function setUp(
  t: Test,
  { listens = [], predecessorListens }: { listens?: number[]; predecessorListens?: number[] } = {},
) {
  const tasks = [task({ createdAtIndex: 2 }), ...(predecessorListens ? [predecessor] : [])];
  const harness = new AgentHarness({ tasks });
  t.teardown(() => harness[Symbol.asyncDispose]());
  harness.hasProcesses = true;
  harness.probeResult = { kind: "failed", message: "refused" };
  const status = taskStatus({
    taskId: predecessor.id,
    network: { tcp: predecessorListens ?? [], udp: [] },
  });
  const observations = new Cell({
    members: new Map(),
    reports: new Map([reportEntry("n2", { tasks: [status] })]),
  });
  const createSocketScanner = () => ({
    fingerprint: async () => "",
    listeners: async () =>
      listens.map((port) => ({ protocol: "tcp", address: "0.0.0.0", port }) as const),
  });
  let agent: Awaited<ReturnType<AgentHarness["start"]>> | undefined;
  /** Every health that the running task has reported since the agent started. */
  const history: string[] = [];
  async function startAgent() {
    await agent?.[Symbol.asyncDispose]();
    agent = await harness.start({ createSocketScanner, observations });
    const { statuses } = agent;
    const record = () => {
      const { phase, health } = only(statuses.get());
      if (phase === "running" && history.at(-1) !== health) history.push(health);
    };
    history.length = 0;
    record();
    statuses.subscribe(record);
    await harness.clock.advance(120_000);
  }
  async function route(port: number) {
    const rules = [{ host: "a.test", path: "/", targets: [{ backend: { name: "web", port } }] }];
    harness.state.set(
      withObject(harness.state.get(), {
        kind: "Ingress",
        namespace: "shop",
        name: "web",
        uid: "1",
        version: 1,
        generation: 1,
        createdAtMs: 0,
        labels: {},
        owners: [],
        hasFinalizers: false,
        body: "",
        record: { type: "route", rules },
      }),
    );
    await harness.clock.advance(120_000);
  }
  return { harness, history, startAgent, route };
}

t.test("a new task is ready once the routed port is open", async (t) => {
  const { harness, history, startAgent, route } = setUp(t);
  await route(80);
  await startAgent();
  t.strictSame(history, ["starting"]);
  harness.probeResult = { kind: "passed" };
  await harness.clock.advance(1_000);
  t.strictSame(history, ["starting", "none"]);
});

t.test(
  "a route to a closed port leaves a serving task alone, also under a new daemon",
  async (t) => {
    const { harness, history, startAgent, route } = setUp(t);
    await startAgent();
    const containers = harness.running;
    await route(80);
    t.strictSame(history, ["none"]);
    await startAgent();
    t.strictSame(history, ["none"]);
    t.strictSame(harness.running, containers);
  },
);

t.test("a route that never worked does not hold back a task that listens elsewhere", async (t) => {
  const { history, startAgent, route } = setUp(t, { listens: [90], predecessorListens: [90] });
  await route(80);
  await startAgent();
  t.strictSame(history, ["starting", "none"]);
});

t.test("an update that would break a working route waits until the route changes", async (t) => {
  const { history, startAgent, route } = setUp(t, { listens: [90], predecessorListens: [80] });
  await route(80);
  await startAgent();
  t.strictSame(history, ["starting"]);
  await startAgent();
  t.strictSame(history, ["starting"], "also under a new daemon");
  await route(90);
  t.strictSame(history, ["starting", "none"]);
});
