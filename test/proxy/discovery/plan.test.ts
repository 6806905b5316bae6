import t from "tap";
import { seededRandom, serviceKey, taskId } from "../../../src/lib/index.ts";
import { parseCidr } from "../../../src/model/state/index.ts";
import {
  findBridges,
  findRangeConflict,
  listContainerSubnets,
  parseKernelRoutes,
} from "../../../src/proxy/discovery/host-routes.ts";
import {
  discoveryTableSchema,
  planStartupIsolation,
  ServiceDirectory,
  selectTargetTasks,
  withoutTasks,
} from "../../../src/proxy/discovery/index.ts";
import {
  canUseFastPath,
  enforcesIsolation,
  planNat,
  planNatUpdate,
} from "../../../src/proxy/discovery/plan-nat.ts";
import { TaskRoundRobin } from "../../../src/proxy/discovery/round-robin.ts";
import { DiscoveryFixture, defined, directoryOf, natInputsOf, on } from "./discovery-fixture.ts";

const resolver = "198.18.0.1";
const ids = (tasks: Iterable<{ readonly id: string }>) => [...tasks].map(({ id }) => id).join(" ");
const targetIds = (cluster: DiscoveryFixture, name: string, port = 80) =>
  ids(selectTargetTasks(cluster.entry(name), "tcp", port));
const internal = { network: { attachments: [{ key: "default", isInternal: true as const }] } };

function natPlanFor(cluster: DiscoveryFixture) {
  return planNat(natInputsOf(cluster.directory()));
}

t.test("selectTargetTasks picks the best-ranked tasks", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("web", ["n1", "n2", "n3", "n1", "n1", "n1"])
    .setMember("n1", "failed");
  cluster
    .setStatus("web4", { health: "starting" })
    .setStatus("web5", { health: "unhealthy" })
    .setStatus("web6", { phase: "starting" });
  t.equal(targetIds(cluster, "web"), "web1 web2 web3");
  t.equal(targetIds(cluster.setMember("n2", "left").setMember("n3", "suspect"), "web"), "web1");
  t.equal(
    targetIds(cluster.stop("web1"), "web"),
    "web2",
    "a node without its daemon ranks before a suspect one",
  );
  t.equal(targetIds(cluster.setMember("n2", "failed"), "web"), "web3");
  t.equal(
    targetIds(cluster.setMember("n3", "failed"), "web"),
    "web4 web6",
    "starting tasks are the last resort",
  );
  t.equal(targetIds(cluster.stop("web4").setStatus("web6", { phase: "stopping" }), "web"), "");
  t.equal(targetIds(cluster, "web.5"), "web5", "an unhealthy task is reachable by slot");
});

t.test("an unhealthy task keeps its name if its check only reports", async (t) => {
  const cluster = new DiscoveryFixture().add("web", ["n1", "n1"], { onlyReportsHealth: true });
  t.equal(targetIds(cluster.setStatus("web1", { health: "unhealthy" }), "web"), "web1 web2");
  cluster.setStatus("web1", { health: "unhealthy", isInStartGrace: true });
  t.equal(targetIds(cluster, "web"), "web2", "one that is still starting is the last resort");
  cluster.setStatus("web2", { health: "unhealthy", reason: "hook_failed" });
  t.equal(targetIds(cluster, "web"), "web1", "a failed hook is no health check");
});

t.test("a standby revision gets a rank penalty", async (t) => {
  const cluster = new DiscoveryFixture().add("web");
  const key = serviceKey("shop", "web");
  const service = {
    ...defined(cluster.state.services.get(key)),
    traffic: { revisions: [2], before: [], sinceMs: 0 },
  };
  cluster.state = { ...cluster.state, services: new Map([[key, service]]) };
  t.equal(cluster.entry("web").tasks[0]?.rank, 4);
});

t.test(
  "a discovery table survives its schema, and has real addresses only for local tasks",
  async (t) => {
    const port = {
      target: 53,
      published: 5353,
      protocol: "udp",
      mode: "ingress",
      appProtocol: "auto",
    } as const;
    const ports = [
      port,
      { ...port, protocol: "tcp", published: 1 },
      { ...port, mode: "host", published: 2 },
    ] as const;
    const table = new DiscoveryFixture()
      .add("web", ["n1", "n3", "n2"], { ports: [...ports] })
      .setNetwork("web1", { pid: 7 })
      .table();
    t.strictSame(discoveryTableSchema.parse(table), table);
    t.strictSame(
      table.services[0]?.tasks.map(({ here }) => here),
      [{ address: "172.17.0.2", pid: 7 }, undefined, undefined],
    );
    t.strictSame(table.services[0]?.published, [{ port: 5353, target: 53 }]);
    t.strictSame(
      table.nodes,
      ["n2", "n3"].map((nodeId) => ({ nodeId, host: nodeId, port: 7946 })),
    );
  },
);

t.test("planDiscovery reuses the previous table for nodes that have not reported", async (t) => {
  const cluster = new DiscoveryFixture().add("web", ["n1", "n2", "n2"]);
  const found = cluster.table();
  cluster.stop("web3").unreported.add("n1").add("n2");
  const directory = directoryOf(cluster.table("n1", found));
  t.equal(
    ids(selectTargetTasks(defined(directory.entries.get("198.18.1.0")), "tcp", 80)),
    "web1 web2",
  );
  t.strictSame([...directory.containers.keys()], ["172.17.0.2"]);
  t.equal(targetIds(cluster, "web"), "");
});

t.test("the NAT plan covers only ports with a listener", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("web", ["n1", "n2", "n2"])
    .setNetwork("web2", { tcp: [80, 81], udp: [] })
    .stop("web3");
  t.strictSame(
    natPlanFor(cluster).servicePorts.map(
      ({ address, port, protocol }) => `${cluster.nameOf(address)}:${port}/${protocol}`,
    ),
    [
      `${resolver}:53/tcp`,
      `${resolver}:53/udp`,
      "web:80/tcp",
      "web:81/tcp",
      "web:53/udp",
      "web.1:80/tcp",
      "web.1:53/udp",
      "web.2:80/tcp",
      "web.2:81/tcp",
    ],
  );
  t.equal(targetIds(cluster, "web", 81), "web2");
  t.strictSame(natPlanFor(cluster).fastPaths, [
    { address: "198.18.1.0", port: 80, targets: ["172.17.0.2"], total: 2 },
    { address: "198.18.1.1", port: 80, targets: ["172.17.0.2"], total: 1 },
  ]);
  t.strictSame(natPlanFor(cluster).soleTargets, [{ address: "198.18.1.1", target: "172.17.0.2" }]);
  const caller = defined(cluster.directory().tasks.get(taskId("web1")));
  t.strictSame(
    ["web", "web.1", "web.2"].map((name) => canUseFastPath(caller, cluster.entry(name), 80)),
    [false, false, true],
  );
});

t.test("fast paths are removed when the engine starts to isolate its containers", async (t) => {
  const inputs = natInputsOf(new DiscoveryFixture().add("web", ["n1"]).directory());
  const directory = new ServiceDirectory({ ...inputs.directory.table, isBridgeIsolated: true });
  const { before, after } = planNatUpdate(inputs, { ...inputs, directory });
  t.ok(before.fastPaths.length > 0);
  t.strictSame([after.fastPaths, after.soleTargets], [[], []]);
});

t.test("a one-off task is allowed wherever its origin service is", async (t) => {
  const oneOffLabels = (name: string) => ({ labels: { "skein.one-off-of": name } });
  const cluster = new DiscoveryFixture()
    .add("web")
    .add("db", ["n1"], { network: { allow: ["web"] } })
    .add("a", ["n1"], oneOffLabels("web"))
    .add("b", ["n1"], oneOffLabels("db"))
    .add("c", ["n1"], oneOffLabels("other"));
  t.strictSame(cluster.entry("db").service.allow, ["shop/web", "shop/b", "shop/a"]);
});

t.test("containers with the same policy share a group", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("a")
    .add("b")
    .add("c")
    .add("db", ["n1"], { network: { allow: ["c"] } })
    .add("far", ["n1"], on("x"));
  const last = (addresses: readonly string[]) => addresses.map((each) => each.at(-1)).join("");
  t.strictSame(
    natPlanFor(cluster).groups.map(({ members, addresses, neighbours }) => [
      last(members),
      addresses.map((each) => cluster.nameOf(each)).join(" "),
      last(neighbours),
    ]),
    [
      ["23", "a a.1 b b.1 c c.1", "234"],
      ["4", "a a.1 b b.1 c c.1 db db.1", "2345"],
      ["5", "a a.1 b b.1 c c.1 db db.1", "2345"],
      ["6", "far far.1", "6"],
    ],
  );
});

t.test(
  "startup isolation and persistent rules are needed only if a local container is restricted",
  async (t) => {
    const verdicts = (cluster: DiscoveryFixture) => [
      planStartupIsolation(cluster.table(), new Set([taskId("web1")])),
      enforcesIsolation(cluster.directory()),
    ];
    t.strictSame(
      verdicts(new DiscoveryFixture().add("web").add("db").add("blog/db", ["n2"], internal)),
      [undefined, false],
    );
    t.strictSame(
      verdicts(new DiscoveryFixture().add("web", ["n1", "n2"]).add("blog/db", ["n1", "n2"])),
      ["apart", true],
    );
    t.strictSame(verdicts(new DiscoveryFixture().add("web", ["n1"], internal).add("db")), [
      "internal",
      true,
    ]);
    const guarded = new DiscoveryFixture()
      .add("web", ["n1"], { network: { allow: ["api"] } })
      .add("db");
    t.strictSame(verdicts(guarded), ["apart", true], "a one-way restriction counts too");
  },
);

t.test("withoutTasks removes a task as both source and destination", async (t) => {
  const table = new DiscoveryFixture().add("web", ["n1", "n1"]).add("db", ["n2"]).directory().table;
  t.equal(
    withoutTasks(table, () => false),
    table,
  );
  const directory = new ServiceDirectory(withoutTasks(table, ({ id }) => id === "web1"));
  t.strictSame([...directory.containers.keys()], ["172.17.0.3"]);
  t.equal(ids(selectTargetTasks(defined(directory.entries.get("198.18.1.0")), "tcp", 80)), "web2");
});

t.test("round robin rotates tasks, and uses fast path tasks only as fallbacks", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("web", ["n1", "n2", "n2", "n3", "n2", "n2"])
    .setMember("n3", "left")
    .setStatus("web5", { health: "starting" })
    .setNetwork("web6", { tcp: [] });
  const roundRobin = new TaskRoundRobin(seededRandom(1));
  const orders = (name: string, isPastFastPath: boolean, port = 80) => {
    const entry = cluster.entry(name);
    return Array.from({ length: 6 }, () =>
      [...roundRobin.order(entry, { protocol: "tcp", port, isPastFastPath })]
        .map(({ id }) => id.at(-1))
        .join(""),
    );
  };
  t.equal(
    orders("web", false)
      .map((each) => each[0])
      .sort()
      .join(""),
    "112233",
  );
  t.strictSame(
    orders("web", true)
      .map((order) => order.replace(/41$/, "14"))
      .sort(),
    ["2314", "2314", "2314", "3214", "3214", "3214"],
  );
  t.equal(orders("web.1", true)[0], "1");
  t.equal(orders("web", false, 81)[0], "");
});

t.test("the host's routes reveal its bridges and range conflicts", async (t) => {
  const line = (device: string, to: string, via: string, mask: string) =>
    [device, to, via, 1, 0, 0, 0, mask, 0].join("\t");
  const none = "00000000";
  const routes = parseKernelRoutes(
    `${[
      "Iface\tDestination",
      line("eth0", none, "010200C0", none),
      line("eth0", "000200C0", none, "00FFFFFF"),
      line("tun0", "00000080", none, "00000080"),
      line("docker0", "000011AC", none, "0000FFFF"),
      line("br-0123456789ab", "000012AC", none, "0000FFFF"),
      line("br-lan", "0004090A", none, "00FCFFFF"),
      line("mine", "0000070A", none, "00FFFFFF"),
    ].join("\n")}\n`,
  );
  t.strictSame(
    findBridges(routes, ["10.7.0.2", "192.0.2.9"]).map(({ device }) => device),
    ["docker0", "br-0123456789ab", "mine"],
  );
  const bridges = findBridges(routes, []);
  t.strictSame(
    listContainerSubnets(bridges, ["172.17.0.2"]),
    ["172.17.0.0/16"],
    "unrelated bridges are excluded",
  );
  t.strictSame(
    listContainerSubnets(bridges, []),
    ["172.17.0.0/16"],
    "the first container uses the default bridge",
  );
  const chosen = { hasChosenNetwork: true };
  t.strictSame(listContainerSubnets(bridges, [], chosen), ["172.18.0.0/16"]);
  t.strictSame(
    listContainerSubnets(bridges, ["172.17.0.2"], chosen),
    ["172.17.0.0/16", "172.18.0.0/16"],
    "containers on the default bridge do not rule out the chosen network",
  );
  for (const free of ["198.18.0.0/15", "10.9.0.0/22", "10.9.8.0/22"])
    t.equal(findRangeConflict(routes, parseCidr(free)), undefined);
  t.equal(findRangeConflict(routes, parseCidr("10.9.0.0/16")), "10.9.4.0/22 on br-lan");
});
