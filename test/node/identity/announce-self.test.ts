import { join } from "node:path";
import t from "tap";
import { Cell, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { ClusterState, Command } from "../../../src/model/state/index.ts";
import { AddressSelector } from "../../../src/node/identity/address-selector.ts";
import { announceSelf } from "../../../src/node/identity/announce-self.ts";
import { openFormerHosts } from "../../../src/node/identity/former-hosts.ts";
import { readSettings } from "../../../src/node/settings.ts";
import { createClusterCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterNode, clusterOf } from "../../builders.ts";

const self = nodeId("n1");
const directory = t.testdir();
let started = 0;

/** Starts announcing for the first of two existing members, and records its commands. */
async function startAnnouncing(
  address: string,
  {
    addresses = [address.replace(/:.*/, "")],
    formerFile = join(directory, `former-${started++}.json`),
    flags = {},
  } = {},
) {
  const clock = new VirtualClock();
  const base = clusterOf("n1", "n2");
  const nodes = new Map(base.nodes)
    .set(self, clusterNode("n1", { address }))
    // A name has no route, so the choice does not depend on the routes of the test's host.
    .set(nodeId("n2"), clusterNode("n2", { address: "n2.invalid:7946" }));
  const state = new Cell<ClusterState>({ ...base, nodes });
  const host = {
    addresses,
    /** The addresses at which peers cannot reach the node. */
    closed: new Set<string>(),
    confirmations: 0,
    hasQuorum: true,
    reconnects: 0,
    duplicateAt: "",
  };
  const submitted: Command[] = [];
  const ending = new AbortController();
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: clock.now() });
  const settings = readSettings({ name: "n1", dataDir: "/d", ...flags }, {});
  const done = announceSelf({
    settings,
    addressSelector: new AddressSelector({
      settings,
      formerHosts: openFormerHosts(formerFile, silentLogger),
      addresses: () => host.addresses,
      confirmAddress: async (candidate) => {
        host.confirmations += 1;
        return !host.closed.has(candidate);
      },
      clock,
      logger: silentLogger,
    }),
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
      if (!host.hasQuorum) throw new Error("There is no quorum.");
      submitted.push(command);
      const applied = apply(state.get(), state.get().index + 1, command);
      state.set(applied.state);
      return applied.outcome;
    },
    createToken: () => Promise.reject(new Error("no token is expected")),
    addresses: () => host.addresses,
    assertNoDuplicateAt: async (at) => {
      if (host.duplicateAt === at) throw new Error("The node runs there.");
    },
    reconnect: async () => {
      host.reconnects += 1;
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
  const addressIs = (target: string) =>
    whenCell(state, (now) => now.nodes.get(self)?.address === target, {
      signal: AbortSignal.timeout(5_000),
    });
  await clock.advance(100);
  /** Commits an address that this daemon did not propose. */
  const commitAddress = (target: string) => {
    const { nodes: present } = state.get();
    const moved = clusterNode("n1", { address: target });
    state.set({ ...state.get(), nodes: new Map(present).set(self, moved) });
  };
  const advertised = () => state.get().nodes.get(self)?.address;
  return { clock, host, submitted, done, end, addressIs, commitAddress, advertised, formerFile };
}

t.test("an address change is announced immediately", async (t) => {
  const { clock, host, submitted, end, addressIs } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  await clock.advance(60_000);
  t.strictSame(submitted, [], "nothing has changed");
  host.addresses = [];
  await clock.advance(2_000);
  t.strictSame(submitted, [], "briefly having no address is not announced");
  host.addresses = ["10.0.0.9"];
  await clock.advance(2_000);
  await addressIs("10.0.0.9:7946");
  t.equal(host.reconnects, 2, "connections from the old address are replaced");
});

t.test("without a quorum it retries, and announces the latest address", async (t) => {
  const { clock, host, submitted, end, addressIs } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  host.hasQuorum = false;
  host.addresses = ["10.0.0.8"];
  await clock.advance(5_000);
  host.addresses = ["10.0.0.9"];
  host.hasQuorum = true;
  await clock.advance(2_000);
  await addressIs("10.0.0.9:7946");
  t.equal(submitted.length, 1);
});

t.test("it exits if a duplicate responds at the committed address", async (t) => {
  const { clock, host, submitted, done, end, commitAddress } =
    await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  host.duplicateAt = "10.0.0.7:7946";
  const ended = t.rejects(done, { message: "The node runs there." });
  commitAddress(host.duplicateAt);
  await clock.advance(2_000);
  await ended;
  t.strictSame(submitted, [], "it does not reclaim the address");
});

t.test("a committed address of this host is not mistaken for a duplicate", async (t) => {
  const { clock, host, submitted, end, commitAddress } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  host.addresses = ["10.0.0.1", "10.0.0.2"];
  await clock.advance(2_000);
  host.duplicateAt = "10.0.0.2:7946";
  commitAddress(host.duplicateAt);
  await clock.advance(2_000);
  host.addresses = ["10.0.0.9"];
  await clock.advance(2_000);
  t.equal(submitted.length, 1, "it keeps announcing changes");
});

t.test("a committed address without a duplicate is corrected", async (t) => {
  const { clock, end, addressIs, commitAddress } = await startAnnouncing("10.0.0.1:7946");
  t.teardown(end);
  commitAddress("10.0.0.7:7946");
  await clock.advance(2_000);
  await addressIs("10.0.0.1:7946");
});

const [vpnHost, publicHost] = ["100.64.0.2", "203.0.113.2"];
const [vpnAddress, publicAddress] = [`${vpnHost}:7946`, `${publicHost}:7946`];

t.test("an address is adopted only after a peer has reached it", async (t) => {
  const { clock, host, submitted, end, advertised } = await startAnnouncing(vpnAddress);
  t.teardown(end);
  host.closed.add(publicAddress);
  host.addresses = [publicHost];
  await clock.advance(600_000);
  t.strictSame(submitted, [], "the closed address is not proposed");
  t.ok(host.confirmations < 30, `retries back off: ${host.confirmations} in ten minutes`);
  host.closed.clear();
  await clock.advance(35_000);
  t.equal(advertised(), publicAddress, "it is adopted once the firewall allows it");
});

t.test("a node returns to its former address once peers reach it there", async (t) => {
  const { clock, host, end, advertised } = await startAnnouncing(vpnAddress);
  t.teardown(end);
  host.addresses = [publicHost];
  await clock.advance(2_000);
  t.equal(advertised(), publicAddress);
  host.closed.add(vpnAddress);
  host.addresses = [publicHost, vpnHost];
  await clock.advance(5_000);
  t.equal(advertised(), publicAddress, "the VPN has its address, but no tunnel yet");
  host.closed.clear();
  await clock.advance(10_000);
  t.equal(advertised(), vpnAddress);
  const { confirmations } = host;
  await clock.advance(600_000);
  t.equal(host.confirmations, confirmations, "peers are not asked again");
});

t.test("a proposal that commits after the VPN has returned is undone", async (t) => {
  const { clock, host, end, advertised, commitAddress } = await startAnnouncing(vpnAddress);
  t.teardown(end);
  host.hasQuorum = false;
  host.addresses = [publicHost];
  await clock.advance(2_000);
  host.addresses = [publicHost, vpnHost];
  host.hasQuorum = true;
  await clock.advance(5_000);
  commitAddress(publicAddress);
  await clock.advance(2_000);
  t.equal(advertised(), vpnAddress);
});

t.test("the former address survives a restart, until --advertise is set", async (t) => {
  const first = await startAnnouncing(vpnAddress, { addresses: [publicHost] });
  await first.end();
  t.equal(first.advertised(), publicAddress, "it started before its VPN");
  const restart = async (flags = {}) => {
    const options = { addresses: [publicHost, vpnHost], formerFile: first.formerFile, flags };
    const { end, advertised } = await startAnnouncing(publicAddress, options);
    await end();
    return advertised();
  };
  t.equal(await restart(), vpnAddress);
  t.equal(await restart({ advertise: publicAddress }), publicAddress);
  t.equal(await restart(), publicAddress, "it stays after the flag is removed");
});
