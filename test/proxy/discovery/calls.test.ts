import { spawnSync } from "node:child_process";
import type { Socket } from "node:net";
import t from "tap";
import { Cell, nodeId, seededRandom, taskId } from "../../../src/lib/index.ts";
import type {
  ConnectionFailure,
  ConnectionRoute,
  ServiceConnection,
  ServiceDirectory,
} from "../../../src/proxy/discovery/index.ts";
import { ConnectionRouter } from "../../../src/proxy/discovery/io/calls.ts";
import { identifySource } from "../../../src/proxy/discovery/io/dns/known-names.ts";
import { authorizeConnection } from "../../../src/proxy/discovery/judge-call.ts";
import { planNat, planServicePorts } from "../../../src/proxy/discovery/plan-wiring.ts";
import { RefusalCounts } from "../../../src/proxy/discovery/refusal-counts.ts";
import { DemandTracker } from "../../../src/proxy/io/upstream/demands.ts";
import { LocalUsage } from "../../../src/proxy/io/upstream/local-usage.ts";
import { planMetering } from "../../../src/proxy/plan-metering.ts";
import { times } from "../../features/autoscale/services.ts";
import { known, on, Town } from "./town.ts";

/** Creates n1's router, with a transport that records its routes and returns `failure`. */
function callsOf(town: Town, failure?: ConnectionFailure) {
  const directory = new Cell<ServiceDirectory | undefined>(town.directory());
  const [refusals, usage, ways] = [new RefusalCounts(), new LocalUsage(), [] as ConnectionRoute[]];
  const carrier = {
    connect: async (_socket: Socket, way: ConnectionRoute) =>
      ways.push(way) ? failure : undefined,
    openFlow: async () => ({ send: () => undefined, close: () => undefined }),
  };
  const machine = () => ({ resolver: "198.18.0.1", hasFastPath: false });
  const demands = new DemandTracker(() => 0);
  demands.applyTable(planMetering(town.state));
  const calls = new ConnectionRouter({
    demands,
    transport: carrier,
    directory,
    refusals,
    usage,
    hostNetwork: machine,
    random: seededRandom(1),
    isDaemonAttached: () => true,
  });
  const party = (id: string) => known(town.directory().tasks.get(taskId(id)));
  const door = { protocol: "tcp", address: town.entry("db").address, port: 80 } as const;
  const connect = (from: string) => calls.connect({} as Socket, party(from), door, () => undefined);
  return { calls, demands, directory, refusals, usage, ways, party, door, connect };
}

function callOf(
  town: Town,
  from: string,
  more: Partial<ServiceConnection> = {},
): ServiceConnection {
  const caller = {
    kind: "task",
    task: taskId(from.replace(/[./]/g, "")),
    address: town.entry(from).address,
  } as const;
  return {
    protocol: "tcp",
    to: town.entry("db").address,
    port: 80,
    task: taskId("db1"),
    caller,
    ...more,
  };
}

function judged(
  town: Town,
  call: ServiceConnection,
  { node = "n2", isUnattended = false } = {},
): string {
  const verdict = authorizeConnection(town.directory(), call, {
    nodes: [nodeId(node)],
    isUnattended,
  });
  if (verdict.kind === "admitted")
    return `${verdict.destination.address}:${verdict.destination.port}`;
  return verdict.kind === "absent" ? "absent" : `${verdict.kind} ${verdict.from} ${verdict.why}`;
}

t.test("admit refuses a node that claims a source task it does not run [F14]", async (t) => {
  const town = new Town().add("db").add("web", ["n2", "n3"]);
  const { calls, refusals } = callsOf(town);
  const call = callOf(town, "web.1");
  t.match(await calls.admit(call, [nodeId("n2")]), {
    address: "172.17.0.2",
    port: 80,
    from: town.entry("web.1").address,
  });
  t.equal(await calls.admit(call, [nodeId("n3")]), "refused");
  const borrowed = { ...call, caller: { ...call.caller, task: taskId("web2") } };
  t.equal(
    await calls.admit(borrowed, [nodeId("n3")]),
    "refused",
    "a task cannot use another task's address",
  );
  t.strictSame(refusals.take(), [{ from: "shop/web", to: "shop/db", why: "unproven", count: 2 }]);
  t.strictSame(refusals.take(), []);
});

t.test("both nodes enforce networks and allow lists [F14]", async (t) => {
  const guest = { network: { attachments: [{ key: "x", name: "shop_default" }] } };
  const town = new Town().add("db", ["n1", "n2"], {
    network: { allow: ["web", "far", "blog/api"] },
  });
  town
    .add("web", ["n2"])
    .add("api", ["n2"])
    .add("far", ["n2"], on("x"))
    .add("blog/api", ["n2"], guest);
  for (const from of ["web.1", "db.2", "blog/api.1"])
    t.equal(judged(town, callOf(town, from)), "172.17.0.2:80", from);
  t.equal(judged(town, callOf(town, "api.1")), "refused shop/api not_allowed");
  t.equal(judged(town, callOf(town, "far.1")), "refused shop/far no_common_network");
  const { connect, ways, refusals } = callsOf(town);
  t.strictSame([await connect("api1"), await connect("far1"), ways], [false, false, []]);
  t.strictSame(
    refusals.take().map(({ why }) => why),
    ["not_allowed", "no_common_network"],
  );
});

t.test(
  "host processes pass an allow list only on a node with an allowed host network task",
  async (t) => {
    const town = new Town()
      .add("db", ["n1"], { network: { allow: ["web"] } })
      .add("web", ["n2", "n3"])
      .add("api", ["n2", "n3"]);
    for (const id of ["web1", "api1", "api2"]) town.say(id, { network: { tcp: [], udp: [] } });
    const call = callOf(town, "web.1", { caller: { kind: "machine" } });
    t.equal(judged(town, call), "172.17.0.2:80");
    t.equal(judged(town, call, { node: "n3" }), "unknownSource machine not_allowed");
    t.equal(judged(new Town().add("db"), call), "172.17.0.2:80");
  },
);

t.test("external clients reach only published ports", async (t) => {
  const port = {
    target: 53,
    published: 5353,
    protocol: "udp",
    mode: "ingress",
    appProtocol: "auto",
  } as const;
  const town = new Town().add("db", ["n1"], {
    ports: [port, { ...port, target: 54, published: 54 }],
  });
  const call = callOf(town, "db.1", { caller: { kind: "outside" }, protocol: "udp", port: 53 });
  t.equal(judged(town, call), "172.17.0.2:53");
  t.equal(judged(town, { ...call, port: 55 }), "absent");
  t.equal(judged(town, { ...call, protocol: "tcp" }), "absent");
});

t.test("admit waits for an unknown source task to appear in the table", async (t) => {
  const town = new Town().add("db");
  const { calls, directory } = callsOf(town);
  const admitted = calls.admit(callOf(town.add("web", ["n2"]), "web.1"), [nodeId("n2")]);
  directory.set(town.directory());
  t.match(await admitted, { address: "172.17.0.2" });
});

t.test("connections are authorized while either node's daemon is down", async (t) => {
  const town = new Town()
    .add("db", ["n3", "n1", "n1"])
    .add("web", ["n2"])
    .add("far", ["n2"], on("x"))
    .stop("db2");
  const to = (task: string) => judged(town, callOf(town, "web.1", { task: taskId(task) }));
  t.strictSame(["gone", "db2", "db1"].map(to), ["172.17.0.4:80", "172.17.0.3:80", "absent"]);
  t.equal(judged(town, callOf(town, "web.1", { to: "198.18.9.9" })), "absent");
  const byNew = (address: string) =>
    callOf(town, "web.1", {
      task: taskId("db3"),
      caller: { kind: "task", task: taskId("new"), address },
    });
  const away = { isUnattended: true };
  t.equal(judged(town, byNew(town.entry("web.1").address)), "unknownSource shop/web unproven");
  t.equal(judged(town, byNew(town.entry("web.1").address), away), "172.17.0.4:80");
  t.equal(
    judged(town, byNew(town.entry("far.1").address), away),
    "refused shop/far no_common_network",
  );
  t.equal(judged(town, byNew("198.18.9.9"), away), "unknownSource machine unproven");
});

t.test("a process task is reached at its real port, and counts as in use", async (t) => {
  const socket = { protocol: "tcp", target: 80, address: "127.0.0.1", port: 20_080 } as const;
  const sockets = [
    { ...socket, protocol: "udp", port: 1 },
    { ...socket, target: 81, port: 2 },
    socket,
  ] as const;
  const town = new Town()
    .add("db")
    .add("web", ["n2"])
    .say("db1", { network: { tcp: [80], udp: [], sockets } });
  const { calls, usage } = callsOf(town);
  const admitted = await calls.admit(callOf(town, "web.1"), [nodeId("n2")]);
  t.match(admitted, { address: "127.0.0.1", port: 20_080 });
  t.equal(usage.count(taskId("db1")), 1);
  if (typeof admitted !== "string") admitted.onEnd();
  t.equal(usage.count(taskId("db1")), 0);
});

t.test("connect tries every task, but an unreachable node only once", async (t) => {
  const town = new Town().add("db", ["n2", "n2", "n2", "n3"]).add("web");
  for (const [failure, attempts] of [
    [undefined, 1],
    ["absent", 4],
    ["unreachable", 2],
  ] as const) {
    const { connect, ways } = callsOf(town, failure);
    t.strictSame([await connect("web1"), ways.length], [failure === undefined, attempts]);
  }
});

t.test("the address of an exited container is neither a source nor a destination", async (t) => {
  const town = new Town().add("db").add("web", ["n1", "n2"]);
  town.listen("db1", { pid: spawnSync("true").pid }).listen("web1", { pid: process.pid });
  t.equal(identifySource(town.directory(), "172.17.0.2"), undefined);
  t.match(identifySource(town.directory(), "172.17.0.3"), { task: { id: "web1" } });
  const { calls, connect } = callsOf(town);
  t.equal(await connect("web1"), false);
  t.equal(await calls.admit(callOf(town, "web.2"), [nodeId("n2")]), "absent");
});

t.test("a UDP flow stays with its task until the task's rank worsens", async (t) => {
  const town = new Town().add("db", ["n2"]).add("web");
  const { calls, party, door, directory } = callsOf(town);
  const listener = { onDatagram: () => undefined, onClose: () => undefined };
  const flow = known(
    await calls.openFlow(party("web1"), { ...door, protocol: "udp", port: 53 }, listener),
  );
  const isCurrentIn = (changed: Town) => {
    directory.set(changed.directory());
    return flow.isCurrent();
  };
  t.equal(isCurrentIn(town.see("n2", "left")), true);
  t.equal(isCurrentIn(town.see("n2", "suspect")), false);
  t.equal(isCurrentIn(town.see("n2", "alive").stop("db1")), false);
});

t.test("uncollected refusal counts are capped", async (t) => {
  const counts = new RefusalCounts();
  for (const i of [...Array(300).keys(), 0])
    counts.add({ from: `${i}`, to: "db", why: "not_allowed" }, 2);
  const taken = counts.take();
  t.strictSame([taken.length, taken[0]?.count], [256, 4]);
});

t.test("an allowed connection to a service at zero replicas is held and counted", async (t) => {
  const town = new Town()
    .add("web")
    .add("far", ["n1"], on("apart"))
    .add("db", ["n1"], { autoscale: { min: 0, max: 1, ...times } });
  const { key } = town.entry("db").service;
  const basedOn = known(town.state.services.get(key)).version;
  town.do({
    kind: "autoscale_service",
    service: key,
    basedOn,
    replicas: 0,
    reason: "",
    ports: { tcp: [80], udp: [] },
  });
  const awake = town.directory();
  town.statuses.delete("db1");
  const { demands, directory, door, connect } = callsOf(town);
  const doors = planServicePorts(town.directory(), "198.18.0.1").filter(
    ({ address }) => address === door.address,
  );
  t.strictSame(doors, [door]);
  const { fastPaths, soleTargets = [] } = planNat(awake, {
    subnets: [],
    resolver: "198.18.0.1",
    bridges: [],
    servicePorts: doors.map((each) => ({ ...each, listener: 1 })),
  });
  t.notOk([...fastPaths, ...soleTargets].some(({ address }) => address === door.address));

  t.equal(await connect("far1"), false);
  t.equal(demands.take()[key]?.isUsed, false);
  const connecting = connect("web1");
  t.strictSame(await demands.pollHeldServices([key]), [key]);
  directory.set(awake);
  demands.sweep();
  t.equal(await connecting, true);
  t.strictSame(demands.take()[key], { concurrency: 1, isUsed: true });
});
