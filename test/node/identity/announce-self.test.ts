import t from "tap";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { apply, type ClusterState, type Command } from "../../../src/model/state/index.ts";
import { announceSelf } from "../../../src/node/identity/announce-self.ts";
import { readSettings } from "../../../src/node/settings.ts";
import { createClusterCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterNode, clusterOf } from "../../builders.ts";

const self = nodeId("n1");

/** Starts announcing for the first of two existing members, and records its commands. */
async function startAnnouncing(address: string) {
  const clock = new VirtualClock();
  const base = clusterOf("n1", "n2");
  const nodes = new Map(base.nodes).set(self, clusterNode("n1", { address }));
  const state = new Cell<ClusterState>({ ...base, nodes });
  const machine = {
    addresses: [address.replace(/:.*/, "")],
    hasQuorum: true,
    reconnects: 0,
    twinAt: "",
  };
  const told: Command[] = [];
  const ending = new AbortController();
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: clock.now() });
  const done = announceSelf({
    settings: readSettings({ name: "n1", dataDir: "/d" }, {}),
    membership: {
      kind: "resumed",
      isFounder: false,
      credentials,
      clusterKey: undefined,
      address: undefined,
    },
    self,
    state,
    submit: async (command) => {
      if (!machine.hasQuorum) throw new Error("There is no quorum.");
      told.push(command);
      const applied = apply(state.get(), state.get().index + 1, command);
      state.set(applied.state);
      return applied.outcome;
    },
    createToken: () => Promise.reject(new Error("no token is expected")),
    addresses: () => machine.addresses,
    assertNoDuplicateAt: async (at) => {
      if (machine.twinAt === at) throw new Error("The node runs there.");
    },
    reconnect: async () => {
      machine.reconnects += 1;
    },
    clock,
    logger: silentLogger,
    print: () => undefined,
    isTerminal: false,
    signal: ending.signal,
  });
  const end = async () => {
    ending.abort();
    await done.catch(() => undefined);
  };
  const addressIs = (wanted: string) =>
    whenCell(state, (now) => now.nodes.get(self)?.address === wanted, {
      signal: AbortSignal.timeout(5_000),
    });
  await clock.advance(100);
  /** Commits an address that this daemon did not propose. */
  const agreeOn = (wanted: string) => {
    const { nodes: present } = state.get();
    const moved = clusterNode("n1", { address: wanted });
    state.set({ ...state.get(), nodes: new Map(present).set(self, moved) });
  };
  return { clock, machine, told, done, end, addressIs, agreeOn };
}

t.test("an address change is announced immediately", async (t) => {
  const { clock, machine, told, end, addressIs } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  await clock.advance(60_000);
  t.strictSame(told, [], "nothing has changed");
  machine.addresses = [];
  await clock.advance(2_000);
  t.strictSame(told, [], "briefly having no address is not announced");
  machine.addresses = ["10.0.0.9"];
  await clock.advance(2_000);
  await addressIs("10.0.0.9:7946");
  t.equal(machine.reconnects, 2, "connections from the old address are replaced");
});

t.test("without a quorum it retries, and announces the latest address", async (t) => {
  const { clock, machine, told, end, addressIs } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  machine.hasQuorum = false;
  machine.addresses = ["10.0.0.8"];
  await clock.advance(5_000);
  machine.addresses = ["10.0.0.9"];
  machine.hasQuorum = true;
  await clock.advance(2_000);
  await addressIs("10.0.0.9:7946");
  t.equal(told.length, 1);
});

t.test("it exits if a duplicate responds at the committed address", async (t) => {
  const { clock, machine, told, done, end, agreeOn } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  machine.twinAt = "10.0.0.7:7946";
  const ended = t.rejects(done, { message: "The node runs there." });
  agreeOn(machine.twinAt);
  await clock.advance(2_000);
  await ended;
  t.strictSame(told, [], "it does not reclaim the address");
});

t.test("a committed address of this host is not mistaken for a duplicate", async (t) => {
  const { clock, machine, told, end, agreeOn } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  machine.addresses = ["10.0.0.1", "10.0.0.2"];
  await clock.advance(2_000);
  machine.twinAt = "10.0.0.2:7946";
  agreeOn(machine.twinAt);
  await clock.advance(2_000);
  machine.addresses = ["10.0.0.9"];
  await clock.advance(2_000);
  t.equal(told.length, 1, "it keeps announcing changes");
});

t.test("a committed address without a duplicate is corrected", async (t) => {
  const { clock, end, addressIs, agreeOn } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  agreeOn("10.0.0.7:7946");
  await clock.advance(2_000);
  await addressIs("10.0.0.1:7946");
});
