import t from "tap";
import { automationBackupHandlers } from "../../../src/automation/cluster-backup/io/automation-backup-handlers.ts";
import { removeAddress } from "../../../src/cli/commands/cluster/node-address.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { describeAddressOutcome } from "../../../src/features/diagnostics/address-outcome.ts";
import { listIngressAddresses } from "../../../src/features/kubernetes/cluster/facts.ts";
import { checkAddress } from "../../../src/features/public-address/check-address.ts";
import { chooseInterfaces } from "../../../src/features/public-address/io/inspect-host.ts";
import { isUnknownToHolder, planVrrp } from "../../../src/features/public-address/plan-vrrp.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import type { PublicAddressSpec } from "../../../src/model/state/automation/public-address.ts";
import type { Command } from "../../../src/model/state/index.ts";
import {
  findActiveAddress,
  listAddressHolders,
  publicAddressName,
} from "../../../src/model/state/network/address-holders.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { quietSession } from "../../cli/views.ts";
import { matchWhole } from "../../match-whole.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { address, createCluster, hook, setAddress } from "./cluster.ts";

const without = (name: string) => [{ key: "node.hostname", operator: "!=" as const, value: name }];

/** All nodes run keepalived, and the harness has the view of n1. */
function setUp() {
  const cluster = createCluster(setAddress());
  const harness = new AlertHarness(cluster);
  const setHolders = (...holders: readonly string[]) => {
    for (const name of ["n1", "n2", "n3"])
      harness.reportOverrides.set(name, {
        vrrp: { isHolder: holders.includes(name), peers: ["192.0.2.3"] },
      });
  };
  setHolders("n2");
  return { cluster, harness, setHolders };
}

t.test("only selected nodes run keepalived, and former peers still hear the holder", async (t) => {
  const { cluster, harness } = setUp();
  cluster.submit(setAddress({ constraints: without("n3") }));
  t.same(planVrrp(harness.inputs, [])?.peers, ["192.0.2.2"]);
  t.same(planVrrp(harness.inputs, ["192.0.2.3"])?.peers, ["192.0.2.2", "192.0.2.3"]);
  t.equal(planVrrp({ ...harness.inputs, self: nodeId("n3") }, []), undefined);
});

t.test("a new node waits until the holder advertises to it, or is dead", async (t) => {
  const { cluster, harness } = setUp();
  t.notOk(isUnknownToHolder(harness.inputs, "192.0.2.3"));
  t.ok(isUnknownToHolder(harness.inputs, "192.0.2.1"));
  cluster.setMember("n2", "failed", { isGone: true });
  t.ok(isUnknownToHolder(harness.inputs, "192.0.2.1"), "keepalived outlives the daemon");
  cluster.setMember("n2", "failed");
  t.notOk(isUnknownToHolder(harness.inputs, "192.0.2.1"));
});

t.test("a holder whose daemon announced its stop counts until another takes over", async (t) => {
  const { cluster, harness } = setUp();
  cluster.setMember("n2", "left");
  t.notMatch(harness.record(30).join(), "address_unheld");
  t.ok(isUnknownToHolder(harness.inputs, "192.0.2.1"));
  harness.reportOverrides.set("n3", { vrrp: { isHolder: true, peers: ["192.0.2.1"] } });
  t.notOk(isUnknownToHolder(harness.inputs, "192.0.2.1"));
});

t.test("a drained node holds the address only if no other can", async (t) => {
  const { cluster, harness } = setUp();
  cluster.drain("n1");
  cluster.drain("n2");
  t.has(planVrrp(harness.inputs, []), { holdsWhileDrained: false });
  cluster.setMember("n3", "failed");
  t.has(planVrrp(harness.inputs, []), { holdsWhileDrained: true });
});

t.test("the address goes to the interface of its subnet, and VRRP to the cluster's", async (t) => {
  const local = Object.entries({ eth0: "192.0.2.1", eth1: "10.0.0.1", docker0: "172.17.0.1" }).map(
    ([device, own]) => ({ device, address: own, cidr: `${own}/24`, isLoopback: false }),
  );
  const choose = (floating: string) =>
    chooseInterfaces({ address: floating, source: "10.0.0.1" }, local);
  t.same(choose(address), { device: "eth0", sourceDevice: "eth1" });
  t.throws(() => choose("172.17.0.9"), /outside the host's subnets/);
  t.throws(() => choose("2001:db8::1"), /not an IPv6 address/);
});

t.test("settings that would leave the address without a holder are refused", async (t) => {
  const { cluster } = setUp();
  const deps = {
    state: new Cell(cluster.state),
    clock: new VirtualClock(0),
    inspect: async (node: string) => ({ hasAddress: false, hasKeepalived: node === "n1" }),
  };
  const check = (spec: Partial<PublicAddressSpec>) =>
    checkAddress(deps, { address, constraints: [], ...spec }, new AbortController());
  await t.rejects(check({}), /keepalived is not installed on n2, n3/);
  await t.rejects(check({ address: "192.0.2.101" }), /first run: skein node address rm/);
  await t.rejects(check({ constraints: ["n1", "n2", "n3"].flatMap(without) }), /No node meets/);
  matchWhole(t, await check({ constraints: ["n2", "n3"].flatMap(without) }), [/cannot fail over/]);
});

t.test("on a terminal, the address is removed only after a confirmation", async (t) => {
  const responses: Record<string, object> = {
    getPublicAddress: { address },
    status: { clusterId: "c", node: { name: "n1" }, nodes: { total: 3 } },
    removePublicAddress: { warnings: [] },
  };
  const called: string[] = [];
  const call = async (route: string): Promise<unknown> => {
    called.push(route);
    return responses[route];
  };
  const session = quietSession({ call } as unknown as Session["client"], { ask: async () => "n" });
  await t.rejects(removeAddress(session, {}), /Nothing was changed/);
  t.notOk(called.includes("removePublicAddress"));
  await removeAddress(session, { yes: true });
  t.ok(called.includes("removePublicAddress"));
});

t.test("no holder and two holders raise alerts, but a move does not", async (t) => {
  const { cluster, harness, setHolders } = setUp();
  setHolders();
  t.same(harness.record(5), [""]);
  t.same(harness.record(10), ["", "address_unheld"]);
  setHolders("n1");
  t.equal(harness.record(90).at(-1), "");
  setHolders("n1", "n2");
  t.same(harness.record(15), ["", "address_conflict"]);
  setHolders("n2");
  t.equal(harness.record(90).at(-1), "");
  cluster.setMember("n2", "failed", { isGone: true });
  t.same(harness.record(30), ["node_lost"], "nor does a holder without a daemon");
});

t.test("an unreachable holder is known by its advertisements, and raises an alert", async (t) => {
  const { cluster, harness } = setUp();
  const holders = () => listAddressHolders(harness.inputs).map(({ name }) => name);
  const addressAlerts = () => harness.query().filter(({ reason }) => reason.startsWith("address_"));
  harness.reportOverrides.set("n3", {
    vrrp: { isHolder: false, peers: [], advertiser: "192.0.2.2" },
  });
  cluster.setMember("n2", "failed", { isGone: true });
  t.strictSame(holders(), ["n2"]);
  t.notMatch(harness.record(30).join(), "address_", "without its daemon, it still serves");
  cluster.setMember("n2", "failed");
  t.match(harness.record(15).at(-1), "address_holder_unready");
  matchWhole(t, addressAlerts(), [{ cause: /^n2 holds .* but the cluster cannot reach it/ }]);
  harness.reportOverrides.set("n1", { vrrp: { isHolder: true, peers: [] } });
  t.strictSame(holders(), ["n1"], "a live holder's own report is more recent");
  t.notMatch(harness.record(90).at(-1), "address_");
});

t.test("a holder whose proxy is not ready raises an alert", async (t) => {
  const { harness, setHolders } = setUp();
  harness.reportOverrides.set("n2", {
    vrrp: { isHolder: true, peers: [], unready: "port-closed" },
  });
  t.same(harness.record(15), ["", "address_holder_unready"]);
  matchWhole(t, harness.query(), [
    { severity: "broken", cause: /n2 .* not ready \(port-closed\)/ },
  ]);
  setHolders("n2");
  t.equal(harness.record(90).at(-1), "");
});

t.test("plans and Ingress status know where clients go", async (t) => {
  const { cluster, harness } = setUp();
  const kill = (...names: readonly string[]) =>
    describeAddressOutcome(harness.inputs, {
      killed: new Set(names.map(nodeId)),
      hasQuorum: false,
    });
  t.equal(kill("n1"), undefined);
  t.match(kill("n1", "n2"), "would move from n2 to n3");
  t.match(kill("n1", "n2", "n3"), "would be unreachable");
  t.same(listIngressAddresses(cluster), [{ ip: address }]);
});

t.test("a restored cluster neither takes the address nor calls the hook", async (t) => {
  for (const spec of [{ address }, { address, hook }]) {
    const cluster = createCluster();
    const record = { ...publicAddressName, spec: { ...spec, constraints: [] } };
    const submit = async (command: Command) => {
      cluster.submit(command);
      return { kind: "accepted", index: cluster.state.index };
    };
    const deps = { state: new Cell(cluster.state), submit };
    await automationBackupHandlers.restoreAutomation.handle(
      { body: { record } } as never,
      deps as never,
    );
    const harness = new AlertHarness(cluster);
    t.equal(findActiveAddress(cluster.state), undefined);
    t.equal(planVrrp(harness.inputs, []), undefined);
    t.same(harness.record(1), ["address_suspended"]);
  }
});
