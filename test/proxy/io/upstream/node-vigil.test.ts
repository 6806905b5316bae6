import { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import { knockAt, NodeVigil } from "../../../../src/proxy/io/upstream/node-vigil.ts";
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

/** One that has just been asked, and whose timer runs when the test says so. */
function startVigil(t: Test) {
  const timers = t.capture(globalThis, "setInterval", () => setTimeout(() => undefined));
  const stops = t.capture(globalThis, "clearInterval");
  const machine = {
    isOn: true,
    knocks: 0,
    isInUse: true,
    isGivenUp: false,
    machineIsMute: () => {
      machine.isGivenUp = true;
    },
  };
  const knock = async () => {
    machine.knocks += 1;
    return machine.isOn;
  };
  const vigil = new NodeVigil({ patienceMs: 1_000, knock });
  vigil.asked(machine);
  const isResting = () => stops.calls.length > 0;
  const look = async (times: number) => {
    for (let i = 0; i < times && !isResting(); i += 1) {
      timers.calls[0]?.args[0]();
      await nextTurn();
    }
  };
  return { vigil, machine, look, isResting };
}

t.test("a machine without a sign of life is doubted, then given up", async (t) => {
  const { vigil, machine, look } = startVigil(t);
  machine.isOn = false;
  await look(1);
  t.notOk(vigil.isInDoubt);
  await look(3);
  t.strictSame([vigil.isInDoubt, machine.isGivenUp], [true, false]);
  await look(1);
  t.strictSame([vigil.isInDoubt, machine.isGivenUp], [true, true]);
  vigil.heard();
  t.notOk(vigil.isInDoubt);
});

t.test("a slow replica and lost packets are borne, and the knocking ends", async (t) => {
  const { machine, look, isResting } = startVigil(t);
  machine.isOn = false;
  await look(3);
  machine.isOn = true;
  await look(50);
  t.strictSame([machine.isGivenUp, isResting()], [false, true]);
});

t.test("one that keeps newcomers waiting for its upgrade is not given up", async (t) => {
  const { vigil, machine, look } = startVigil(t);
  machine.isOn = false;
  vigil.isExcused = true;
  await look(20);
  t.strictSame([vigil.isInDoubt, machine.isGivenUp], [false, false]);
  vigil.isExcused = false;
  await look(5);
  t.ok(machine.isGivenUp);
});

t.test("nobody knocks while answers come, or nothing waits", async (t) => {
  const { vigil, machine, look, isResting } = startVigil(t);
  vigil.heard();
  await look(1);
  machine.isInUse = false;
  await look(1);
  t.strictSame([machine.knocks, isResting()], [0, true]);
});

t.test("a machine is there whether it accepts or refuses", async (t) => {
  for (const port of [await startTcpServer(t, () => undefined), await freePort()])
    t.ok(await knockAt({ host: "127.0.0.1", port, timeoutMs: 60_000 }));
});

t.test("a machine is not there when a knock gets no answer in time", async (t) => {
  t.capture(Socket.prototype, "connect");
  t.notOk(await knockAt({ host: "127.0.0.1", port: await freePort(), timeoutMs: 1 }));
});

t.test("the route table says which machine that is", async (t) => {
  const asked = t.capture(NodeVigil.prototype, "asked");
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

t.test("of what waits for a mute machine, a GET moves and a POST is told", async (t) => {
  const asked = t.capture(NodeVigil.prototype, "asked");
  const [n1, n2] = [await startRig(t, "n1", { machinePatienceMs: 1_000 }), await startRig(t, "n2")];
  const [mute, sound] = [await startBackend(t, "", () => undefined), await startBackend(t, "b")];
  const [port, far] = [await freePort(), remote("a", "n2", n2.configuration.edgePort)];
  await n2.route({ local: [lend("a", mute.port)] });
  await n1.route({ publishedPorts: [published(port, [far], "http")] });
  const [read, written] = [ask(port), ask(port, { method: "POST", body: "x" })];
  await until(() => mute.seen.requests === 2, "both have arrived");
  await n1.route({ publishedPorts: [published(port, [far, local("b", sound.port)], "http")] });
  asked.calls[0]?.args[0].machineIsMute();
  t.equal(`${(await read).body}`, "b");
  t.match(`${(await written).body}`, /^502.*has stopped answering/s);
});
