import { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import { NodeLivenessMonitor, probeNode } from "../../../../src/proxy/io/upstream/node-vigil.ts";
import {
  ask,
  freePort,
  lend,
  local,
  published,
  remote,
  startBackend,
  startRig,
  startTcpServer,
  until,
} from "../../fixtures/rig.ts";

/** Starts a monitor that watches one endpoint, with a manual timer. */
function startVigil(t: Test) {
  const timers = t.capture(globalThis, "setInterval", () => setTimeout(() => undefined));
  const stops = t.capture(globalThis, "clearInterval");
  const machine = {
    isOn: true,
    probes: 0,
    isInUse: true,
    isUnreachable: false,
    onNodeUnreachable: () => {
      machine.isUnreachable = true;
    },
  };
  const knock = async () => {
    machine.probes += 1;
    return machine.isOn;
  };
  const vigil = new NodeLivenessMonitor({ timeoutMs: 1_000, probe: knock });
  vigil.watch(machine);
  const isStopped = () => stops.calls.length > 0;
  const tick = async (times: number) => {
    for (let i = 0; i < times && !isStopped(); i += 1) {
      timers.calls[0]?.args[0]();
      await nextTurn();
    }
  };
  return { vigil, machine, tick, isStopped };
}

t.test("a silent node becomes suspect, then unreachable", async (t) => {
  const { vigil, machine, tick } = startVigil(t);
  machine.isOn = false;
  await tick(1);
  t.notOk(vigil.isSuspect);
  await tick(3);
  t.strictSame([vigil.isSuspect, machine.isUnreachable], [true, false]);
  await tick(1);
  t.strictSame([vigil.isSuspect, machine.isUnreachable], [true, true]);
  vigil.recordActivity();
  t.notOk(vigil.isSuspect);
});

t.test(
  "a slow replica and a few lost probes are tolerated, and probing stops eventually",
  async (t) => {
    const { machine, tick, isStopped } = startVigil(t);
    machine.isOn = false;
    await tick(3);
    machine.isOn = true;
    await tick(50);
    t.strictSame([machine.isUnreachable, isStopped()], [false, true]);
  },
);

t.test("a suspended monitor does not mark an upgrading node unreachable", async (t) => {
  const { vigil, machine, tick } = startVigil(t);
  machine.isOn = false;
  vigil.isSuspended = true;
  await tick(20);
  t.strictSame([vigil.isSuspect, machine.isUnreachable], [false, false]);
  vigil.isSuspended = false;
  await tick(5);
  t.ok(machine.isUnreachable);
});

t.test("no probe is sent while responses arrive or nothing is waiting", async (t) => {
  const { vigil, machine, tick, isStopped } = startVigil(t);
  vigil.recordActivity();
  await tick(1);
  machine.isInUse = false;
  await tick(1);
  t.strictSame([machine.probes, isStopped()], [0, true]);
});

t.test("probeNode succeeds whether the node accepts or refuses", async (t) => {
  for (const port of [await startTcpServer(t, () => undefined), await freePort()])
    t.ok(await probeNode({ host: "127.0.0.1", port, timeoutMs: 60_000 }));
});

t.test("probeNode fails on timeout", async (t) => {
  t.capture(Socket.prototype, "connect");
  t.notOk(await probeNode({ host: "127.0.0.1", port: await freePort(), timeoutMs: 1 }));
});

t.test("the route table's isUpgrading suspends the monitor", async (t) => {
  const asked = t.capture(NodeLivenessMonitor.prototype, "asked");
  const [n1, n2] = [await startRig(t, "n1", { machinePatienceMs: 1_000 }), await startRig(t, "n2")];
  const [port, far] = [await freePort(), remote("a", "n2", n2.configuration.edgePort)];
  await n2.route({ local: [lend("a", (await startBackend(t, "a")).port)] });
  for (const isUpgrading of [true, false]) {
    const endpoint = { ...far, via: { ...far.via, isUpgrading } };
    await n1.route({ publishedPorts: [published(port, [endpoint], "http")] });
    await ask(port);
    t.match(asked.calls.at(-1)?.args[0], { vigil: { isExcused: isUpgrading } });
  }
});

t.test("when a node becomes unreachable, a GET is retried and a POST fails", async (t) => {
  const asked = t.capture(NodeLivenessMonitor.prototype, "asked");
  const [n1, n2] = [await startRig(t, "n1", { machinePatienceMs: 1_000 }), await startRig(t, "n2")];
  const [mute, sound] = [await startBackend(t, "", () => undefined), await startBackend(t, "b")];
  const [port, far] = [await freePort(), remote("a", "n2", n2.configuration.edgePort)];
  await n2.route({ local: [lend("a", mute.port)] });
  await n1.route({ publishedPorts: [published(port, [far], "http")] });
  const [read, written] = [ask(port), ask(port, { method: "POST", body: "x" })];
  await until(() => mute.seen.requests === 2, "both requests have arrived");
  await n1.route({ publishedPorts: [published(port, [far, local("b", sound.port)], "http")] });
  asked.calls[0]?.args[0].onNodeUnreachable();
  t.equal(`${(await read).body}`, "b");
  t.match(`${(await written).body}`, /^502.*stopped responding/s);
});
