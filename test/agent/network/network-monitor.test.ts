import t, { type Test } from "tap";
import type { ListeningSocket, SocketScanner } from "../../../src/agent/index.ts";
import { Cell, nodeId, taskId } from "../../../src/lib/index.ts";
import { maxListeningPorts } from "../../../src/model/state/index.ts";
import { task } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";
import { healthCheck, podTemplate } from "../containers.ts";
import { AgentHarness, only } from "../harness.ts";

const tcp = (port: number, address = "0.0.0.0"): ListeningSocket => ({
  protocol: "tcp",
  address,
  port,
});
const udp = (port: number): ListeningSocket => ({ ...tcp(port), protocol: "udp" });

/** A fake scanner. Every task has the same sockets, and their count is the fingerprint. */
class FakeScanner implements SocketScanner {
  open: readonly ListeningSocket[] | undefined = [];
  connections = 0;
  reads = 0;
  fingerprints = 0;

  async fingerprint() {
    this.fingerprints += 1;
    return this.open && String(this.open.length + this.connections);
  }

  async listeners() {
    this.reads += 1;
    return this.open;
  }
}

const predecessor = task({ id: taskId("t0"), nodeId: nodeId("n2"), createdAtIndex: 1 });
const successor = task({ createdAtIndex: 2 });

async function start(
  t: Test,
  options: ConstructorParameters<typeof AgentHarness>[0] = {},
  kernel = new FakeScanner(),
) {
  const harness = new AgentHarness(options);
  t.teardown(() => harness[Symbol.asyncDispose]());
  harness.hasProcesses = true;
  harness.probeResult = { kind: "failed", message: "refused" };
  const tasks = [taskStatus({ taskId: predecessor.id, network: { tcp: [5432], udp: [] } })];
  const observations = new Cell({
    members: new Map(),
    reports: new Map([reportEntry("n2", { tasks })]),
  });
  const { statuses } = await harness.start({ createSocketScanner: () => kernel, observations });
  const after = async (ms: number, open = kernel.open) => {
    kernel.open = open;
    await harness.clock.advance(ms);
    return only(statuses.get());
  };
  return { rig: harness, kernel, statuses, after };
}

t.test("a task's network is reported from start to exit, including while it stops", async (t) => {
  const { rig: harness, after } = await start(t, {
    template: { restart: { condition: "any", delayMs: 500, windowMs: 0 } },
  });
  t.strictSame((await after(0)).network, { address: "172.17.0.1", pid: 1, tcp: [], udp: [] });
  t.strictSame((await after(100, [tcp(90), tcp(70), tcp(90)])).network?.tcp, [70, 90]);
  harness.crash();
  t.equal((await after(0)).network, undefined);
  await after(5_000);
  harness.setTasks(task({ desired: "stopped" }));
  matchWhole(t, await after(0), { phase: "stopping", network: { tcp: [70, 90] } });
});

t.test("an init container has an address and no ports", async (t) => {
  const { rig: harness, after } = await start(t, {
    template: podTemplate({ setup: { role: "init" } }),
  });
  t.strictSame((await after(500, [tcp(80)])).network, {
    address: "172.17.0.1",
    pid: 1,
    tcp: [],
    udp: [],
  });
  harness.crash(0);
  matchWhole(t, (await after(0)).network, { address: "172.17.0.2", tcp: [80] });
});

t.test("omits loopback and ephemeral ports, but never declared ones", async (t) => {
  const hostPorts = [
    { target: 51_820, protocol: "udp", mode: "host", appProtocol: "auto" } as const,
  ];
  const { after } = await start(t, { template: { hostPorts, exposedPorts: [9000] } });
  const many = Array.from({ length: 300 }, (_, i) => tcp(1000 + i));
  const open = [tcp(1, "127.0.0.11"), ...many, tcp(9000), udp(32_767), udp(32_768), udp(51_820)];
  const { tcp: ports = [], udp: datagrams } = (await after(100, open)).network ?? {};
  t.strictSame(datagrams, [32_767, 51_820]);
  t.strictSame([ports[0], ports.at(-1), ports.length], [1000, 9000, maxListeningPorts]);
});

t.test("if sockets are unreadable, reports the declared ports and waits for none", async (t) => {
  const kernel = new FakeScanner();
  kernel.open = undefined;
  const { after } = await start(t, { tasks: [predecessor, successor] }, kernel);
  matchWhole(t, await after(0), { health: "none", network: { tcp: [80] } });
});

t.test("a container that exits before it has listened is never reported with a port", async (t) => {
  const { kernel, after } = await start(t);
  t.strictSame((await after(200)).network?.tcp, []);
  kernel.open = undefined;
  t.strictSame((await after(500)).network?.tcp, []);
});

const checks = {
  "its check": { template: { healthCheck: { ...healthCheck, retries: 100, intervalMs: 200 } } },
  "its served port": { ingress: [{ host: "shop.test", port: 80, path: "/" }] },
};
for (const [name, options] of Object.entries(checks)) {
  t.test(
    `a task that becomes ready through ${name} is never reported without its port`,
    async (t) => {
      const { rig: harness, statuses, after } = await start(t, options);
      await after(200, [tcp(80, "127.0.0.1")]);
      const reported: unknown[] = [];
      statuses.subscribe(() => {
        const { health, network } = only(statuses.get());
        if (health !== "starting") reported.push(network?.tcp);
      });
      harness.probeResult = { kind: "passed" };
      await after(1_500, [tcp(80)]);
      t.strictSame(reported, [[80]]);
    },
  );
}

for (const [port, reads] of [
  [80, 1],
  [81, 2],
] as const) {
  t.test(
    `a task that is ready on port 80 at once, and was seen on ${port}, is read ${reads} times`,
    async (t) => {
      const kernel = new FakeScanner();
      kernel.open = [tcp(port)];
      await using harness = new AgentHarness(checks["its served port"]);
      harness.hasProcesses = true;
      const { statuses } = await harness.start({ createSocketScanner: () => kernel });
      await harness.clock.advance(0);
      t.strictSame([only(statuses.get()).health, kernel.reads], ["none", reads]);
    },
  );
}

t.test("a task that passes its image's check is reported with its port", async (t) => {
  const { rig: harness, kernel, after } = await start(t);
  kernel.open = [tcp(80)];
  harness.host.setImageHealth("memory-000001", { status: "healthy", message: "" });
  matchWhole(t, await after(0), { health: "healthy", network: { tcp: [80] } });
});

t.test("detects a new port within 3 s, and a replaced port within 30 s", async (t) => {
  const { after } = await start(t);
  await after(300_000, [tcp(80)]);
  t.strictSame((await after(3_000, [tcp(80), tcp(81)])).network?.tcp, [80, 81]);
  t.strictSame((await after(30_000, [tcp(80), tcp(82)])).network?.tcp, [80, 82]);
});

async function startMany(t: Test, length: number) {
  const tasks = Array.from({ length }, (_, i) => task({ id: taskId(`t${i}`), slot: i + 1 }));
  const { rig: harness, kernel, statuses } = await start(t, { tasks });
  kernel.open = [tcp(80)];
  await harness.clock.advance(60_000);
  const seenAt = (port: number) =>
    statuses.get().filter(({ network }) => network?.tcp.includes(port)).length;
  return { clock: harness.clock, kernel, seenAt };
}

t.test("many busy tasks cost few reads per round, and all are eventually read", async (t) => {
  const { clock, kernel, seenAt } = await startMany(t, 40);
  const runRound = async () => {
    kernel.reads = 0;
    kernel.connections += 1;
    await clock.advance(3_000);
    return kernel.reads;
  };
  for (let round = 0; round < 4; round += 1) await runRound();
  kernel.open = [tcp(80), tcp(81)];
  for (let round = 0; round < 4; round += 1) t.ok((await runRound()) < 20);
  t.equal(seenAt(81), 40);
});

for (const [count, maxRounds] of [
  [40, 10],
  [90, 5],
  [130, 8],
] as const) {
  t.test(
    `${count} idle tasks need few rounds, and a new port is still detected in time`,
    async (t) => {
      const { clock, kernel, seenAt } = await startMany(t, count);
      let rounds = 0;
      kernel.reads = 0;
      for (let second = 0; second < 120; second += 1) {
        kernel.fingerprints = 0;
        await clock.advance(1_000);
        if (kernel.fingerprints > 0) rounds += 1;
      }
      t.ok(rounds <= maxRounds, `${rounds} rounds in two minutes`);
      t.ok(kernel.reads >= 3 && kernel.reads <= 5, `${kernel.reads} forced reads`);
      kernel.open = [tcp(80), tcp(81)];
      await clock.advance(3_000 * Math.ceil(count / 12));
      t.equal(seenAt(81), count);
    },
  );
}

t.test("short-lived sockets soon stop causing reports", async (t) => {
  const { kernel, statuses, after } = await start(t);
  let reports = 0;
  statuses.subscribe(() => {
    reports += 1;
  });
  for (; kernel.connections < 600; kernel.connections += 1) {
    await after(100, [tcp(80), udp(2000 + kernel.connections)]);
  }
  t.ok(reports <= 10, `${reports} reports`);
  t.strictSame((await after(6_000)).network?.udp, [2599], "a stable socket is still reported");
});

t.test("a task is starting until it listens on its predecessor's port", async (t) => {
  const { rig: harness, after } = await start(t, { tasks: [predecessor, successor] });
  t.match(await after(20_000), { health: "starting", message: /port 5432/ });
  const listensAtMs = harness.clock.now();
  const { health, sinceMs } = await after(1_000, [tcp(5432)]);
  t.equal(health, "none");
  t.ok(sinceMs >= listensAtMs);
  t.equal((await after(5_000, [])).health, "none", "it stays ready after closing the port");
});

for (const [open, seconds] of [
  [[], 60],
  [[tcp(5433)], 10],
] as const) {
  t.test(
    `with ${open.length} other open ports, waits ${seconds} s for the predecessor's port`,
    async (t) => {
      const { after } = await start(t, { tasks: [predecessor, successor] });
      t.equal((await after(seconds * 1_000 - 1, open)).health, "starting");
      t.equal((await after(2_500)).health, "none");
    },
  );
}

t.test("an additional replica has no predecessor", async (t) => {
  const { after } = await start(t, { tasks: [predecessor, { ...successor, slot: 2 }] });
  t.equal((await after(0)).health, "none");
});
