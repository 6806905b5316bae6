import t from "tap";
import { nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import type {
  ClusterState,
  Member,
  MemberStatus,
  NodeReport,
  Observations,
  Task,
  TaskStatus,
} from "../../src/model/state/index.ts";
import { splitAddress } from "../../src/model/state/node-routes.ts";
import { planRoutes } from "../../src/proxy/index.ts";
import { indexTable } from "../../src/proxy/table/indexed-table.ts";
import { clusterNode, clusterOf, serviceSpec, task } from "../builders.ts";

const web = serviceKey("shop", "web");

type Replica = {
  readonly id: string;
  readonly node: string;
  readonly desired?: Task["desired"];
  readonly revision?: number;
  readonly phase?: TaskStatus["phase"];
  readonly health?: TaskStatus["health"];
};

function status({ id, phase = "running", health = "none" }: Replica): TaskStatus {
  return {
    taskId: taskId(id),
    phase,
    health,
    restarts: 0,
    endpoints: [{ target: 80, address: "172.17.0.2", port: 80 }],
    hostPorts: [],
    message: "",
    sinceMs: 0,
  };
}

function report(node: string, replicas: readonly Replica[]): NodeReport {
  return {
    nodeId: nodeId(node),
    skeinVersion: "0",
    runtime: "memory",
    runtimeVersion: "0",
    platform: { os: "linux", arch: "x64" },
    capacity: { cpuMillis: 1, memoryBytes: 1 },
    httpPort: 80,
    routesIndex: 0,
    appliedIndex: 0,
    tasks: replicas.map(status),
  };
}

/** Returns n1's inputs in a three-node cluster with one service that has these replicas. */
function routingInputs(
  replicas: readonly Replica[],
  {
    members = {},
    traffic,
    spec = serviceSpec({ ports: [port(8080)] }),
  }: {
    /** `ended`: marked failed, with a host that reports the daemon as stopped. */
    members?: Readonly<Record<string, MemberStatus | "ended">>;
    traffic?: readonly number[];
    spec?: ServiceSpec;
  } = {},
): { state: ClusterState; observations: Observations; self: ReturnType<typeof nodeId> } {
  const nodes = ["n1", "n2", "n3"];
  const tasks = replicas.map(({ id, node, desired = "running", revision = 1 }) =>
    task({ id: taskId(id), nodeId: nodeId(node), desired, revision }),
  );
  const service = {
    spec,
    revision: 1,
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    rollout: "normal" as const,
    templates: new Map(),
    ...(traffic && { traffic: { revisions: traffic, before: [], sinceMs: 0 } }),
  };
  return {
    self: nodeId("n1"),
    state: {
      ...clusterOf(...nodes),
      index: 7,
      services: new Map([[web, service]]),
      tasks: new Map(tasks.map((each) => [each.id, each])),
    },
    observations: {
      members: new Map(nodes.map((name) => [nodeId(name), member(members[name])])),
      reports: new Map(
        nodes.map((name) => [
          nodeId(name),
          report(
            name,
            replicas.filter((r) => r.node === name),
          ),
        ]),
      ),
    },
  };
}

function member(status: MemberStatus | "ended" = "alive"): Member {
  if (status === "ended") return { status: "failed", isGone: true, sinceMs: 0 };
  return { status, sinceMs: 0 };
}

function port(published: number, overrides: Partial<ServiceSpec["ports"][number]> = {}) {
  const defaults = { target: 80, protocol: "tcp", mode: "ingress", appProtocol: "auto" } as const;
  return { ...defaults, published, ...overrides };
}

function selectEndpointIds(
  ...args: Parameters<typeof routingInputs>
): readonly string[] | undefined {
  const { publishedPorts } = planRoutes(routingInputs(...args));
  return publishedPorts[0]?.backend.endpoints.map((each) => each.taskId);
}

const cases: readonly {
  readonly name: string;
  readonly args: Parameters<typeof routingInputs>;
  readonly expected: readonly string[];
}[] = [
  {
    name: "includes serving replicas, sorted by task id",
    args: [
      [
        { id: "c", node: "n1" },
        { id: "a", node: "n2" },
        { id: "b", node: "n3" },
      ],
    ],
    expected: ["a", "b", "c"],
  },
  {
    name: "includes an unhealthy replica whose check only reports, but no starting one",
    args: [
      [
        { id: "a", node: "n1", health: "unhealthy" },
        { id: "b", node: "n2", health: "healthy" },
        { id: "c", node: "n3", health: "starting" },
      ],
      { spec: serviceSpec({ ports: [port(8080)], onlyReportsHealth: true }) },
    ],
    expected: ["a", "b"],
  },
  {
    name: "prefers healthy replicas during an update, even if the check only reports",
    args: [
      [
        { id: "a", node: "n1", health: "healthy" },
        { id: "b", node: "n2", health: "unhealthy", revision: 2 },
      ],
      { spec: serviceSpec({ ports: [port(8080)], onlyReportsHealth: true }) },
    ],
    expected: ["a"],
  },
  {
    name: "includes only the revision that has the traffic",
    args: [
      [
        { id: "a", node: "n1" },
        { id: "b", node: "n2", revision: 2 },
        { id: "c", node: "n3" },
      ],
      { traffic: [1] },
    ],
    expected: ["a", "c"],
  },
  {
    name: "switches traffic when the desired state does",
    args: [
      [
        { id: "a", node: "n1" },
        { id: "b", node: "n2", revision: 2 },
        { id: "c", node: "n3" },
      ],
      { traffic: [2] },
    ],
    expected: ["b"],
  },
  {
    name: "falls back to standby replicas if no active one is serving",
    args: [
      [
        { id: "a", node: "n1" },
        { id: "b", node: "n2", revision: 2, health: "starting" },
      ],
      { traffic: [2] },
    ],
    expected: ["a"],
  },
  {
    name: "excludes a replica that should stop",
    args: [
      [
        { id: "a", node: "n1", desired: "stopped" },
        { id: "b", node: "n2" },
      ],
    ],
    expected: ["b"],
  },
  {
    name: "excludes replicas that are not running or not healthy",
    args: [
      [
        { id: "a", node: "n1", phase: "starting" },
        { id: "b", node: "n2", health: "unhealthy" },
        { id: "c", node: "n2", health: "starting" },
        { id: "d", node: "n3", health: "healthy" },
        { id: "e", node: "n3", phase: "failed" },
      ],
    ],
    expected: ["d"],
  },
  {
    name: "skips a suspect node if there is a live one",
    args: [
      [
        { id: "a", node: "n2" },
        { id: "b", node: "n3" },
      ],
      { members: { n2: "suspect" } },
    ],
    expected: ["b"],
  },
  {
    name: "falls back to a suspect node",
    args: [
      [
        { id: "a", node: "n2" },
        { id: "b", node: "n3" },
      ],
      { members: { n2: "suspect", n3: "failed" } },
    ],
    expected: ["a"],
  },
  {
    name: "never includes a failed node",
    args: [[{ id: "a", node: "n2" }], { members: { n2: "failed" } }],
    expected: [],
  },
  {
    name: "falls back to a node whose daemon has stopped",
    args: [
      [
        { id: "a", node: "n2" },
        { id: "b", node: "n3" },
      ],
      { members: { n2: "ended", n3: "failed" } },
    ],
    expected: ["a"],
  },
  {
    name: "falls back to a node that left gracefully",
    args: [[{ id: "a", node: "n2" }], { members: { n2: "left" } }],
    expected: ["a"],
  },
  {
    name: "prefers a suspect node to one whose daemon has stopped",
    args: [
      [
        { id: "a", node: "n2" },
        { id: "b", node: "n3" },
      ],
      { members: { n2: "ended", n3: "suspect" } },
    ],
    expected: ["b"],
  },
  {
    name: "includes local replicas even if this node is suspect",
    args: [[{ id: "a", node: "n1" }], { members: { n1: "suspect" } }],
    expected: ["a"],
  },
];

t.test("planRoutes selects the endpoints of a published port", async (t) => {
  for (const { name, args, expected } of cases)
    t.strictSame(selectEndpointIds(...args), expected, name);
});

t.test(
  "planRoutes reaches local replicas directly, and remote ones through the cluster port",
  async (t) => {
    const { publishedPorts, stateIndex } = planRoutes(
      routingInputs([
        { id: "a", node: "n1" },
        { id: "b", node: "n2" },
      ]),
    );
    t.equal(stateIndex, 7);
    t.strictSame(publishedPorts, [
      {
        port: 8080,
        appProtocol: "auto",
        backend: {
          service: web,
          endpoints: [
            { taskId: "a", target: 80, via: { kind: "local", address: "172.17.0.2", port: 80 } },
            {
              taskId: "b",
              target: 80,
              via: { kind: "node", nodeId: "n2", host: "n2", port: 7946 },
            },
          ],
        },
      },
    ]);
  },
);

t.test("planRoutes routes only ingress TCP ports with a published number", async (t) => {
  const spec = serviceSpec({
    ports: [
      port(9000, { mode: "host" }),
      port(9001, { protocol: "udp" }),
      { target: 80, protocol: "tcp", mode: "ingress", appProtocol: "auto" },
      port(9003, { appProtocol: "tcp" }),
      port(9002, { target: 81 }),
    ],
  });
  const { publishedPorts } = planRoutes(routingInputs([{ id: "a", node: "n1" }], { spec }));
  const via = { kind: "local", address: "172.17.0.2", port: 80 };
  t.strictSame(publishedPorts, [
    { port: 9002, appProtocol: "auto", backend: { service: web, endpoints: [] } },
    {
      port: 9003,
      appProtocol: "tcp",
      backend: { service: web, endpoints: [{ taskId: "a", target: 80, via }] },
    },
  ]);
});

t.test("planRoutes turns ingress rules into host routes", async (t) => {
  const ingress = [
    { host: "b.example", path: "/", port: 80 },
    { host: "a.example", path: "/x", port: 80 },
  ];
  const spec = serviceSpec({ ingress });
  const { hostRoutes } = planRoutes(routingInputs([{ id: "a", node: "n3" }], { spec }));
  const via = { kind: "node", nodeId: "n3", host: "n3", port: 7946 };
  const backend = { service: web, endpoints: [{ taskId: "a", target: 80, via }] };
  t.strictSame(hostRoutes, [
    { host: "a.example", path: "/x", backend },
    { host: "b.example", path: "/", backend },
  ]);
});

t.test("planRoutes offers draining replicas to peers, but not completed ones", async (t) => {
  const { local } = planRoutes(
    routingInputs([
      { id: "a", node: "n1", desired: "stopped" },
      { id: "b", node: "n1", phase: "stopping" },
      { id: "c", node: "n1", phase: "completed" },
      { id: "d", node: "n2" },
    ]),
  );
  t.strictSame(
    local.map((each) => each.taskId),
    ["a", "b"],
  );
});

t.test("planRoutes lists unresponsive nodes, but not those without observations", async (t) => {
  const given = routingInputs([], { members: { n2: "suspect", n3: "failed" } });
  t.strictSame(planRoutes(given).silentNodes, [
    { nodeId: "n2", isLost: false },
    { nodeId: "n3", isLost: true },
  ]);
  const upgraded = routingInputs([], { members: { n2: "ended", n3: "left" } });
  t.strictSame(
    planRoutes(upgraded).silentNodes,
    [],
    "nodes whose daemon has stopped are not listed",
  );
  const noMembers = { ...given, observations: { ...given.observations, members: new Map() } };
  t.strictSame(planRoutes(noMembers).silentNodes, []);
});

t.test("planRoutes reuses the previous plan for nodes that have not reported", async (t) => {
  const replicas = [
    { id: "a", node: "n1" },
    { id: "b", node: "n2" },
    { id: "c", node: "n3" },
  ];
  const before = routingInputs(replicas);
  const previous = planRoutes(before);
  const { members, reports } = before.observations;
  const after = (...reported: readonly string[]) => {
    const known = new Map([...reports].filter(([node]) => reported.includes(node)));
    return { ...before, previous: indexTable(previous), observations: { members, reports: known } };
  };
  const ids = (plan: typeof previous) =>
    plan.publishedPorts.flatMap(({ backend }) => backend.endpoints.map((each) => each.taskId));
  t.strictSame(planRoutes(after()), previous, "without reports the plan is unchanged");
  t.strictSame(ids(planRoutes(after("n1"))), ["a"], "reported replicas take precedence");
  const elsewhere = {
    ...after("n1"),
    observations: { members, reports: new Map([[nodeId("n1"), report("n1", [])]]) },
  };
  t.strictSame(ids(planRoutes(elsewhere)), ["b", "c"], "previous replicas are the fallback");
  const stopped = new Map(
    [...before.state.tasks].map(([id, each]) => [id, { ...each, desired: "stopped" as const }]),
  );
  const replaced = { ...after(), state: { ...before.state, tasks: stopped } };
  t.strictSame(ids(planRoutes(replaced)), [], "stopped tasks are excluded");
  const failed = new Map([...members, [nodeId("n2"), member("failed")] as const]);
  const silent = {
    ...after("n1"),
    observations: { ...after("n1").observations, members: failed },
  };
  t.strictSame(
    planRoutes(silent).silentNodes,
    [],
    "a node without a report is not listed as silent",
  );
});

t.test("planRoutes lists nodes without a daemon as recipients of removal notices", async (t) => {
  const given = routingInputs([], { members: { n2: "left" } });
  t.equal(planRoutes(given).unattendedNodes, undefined, "there are none without removals");
  const state = { ...given.state, removedNodes: new Set([nodeId("n4")]) };
  const plan = planRoutes({ ...given, state });
  t.strictSame(plan.removedNodes, ["n4"]);
  t.strictSame(plan.unattendedNodes, [{ nodeId: "n2", host: "n2", port: 7946 }]);
});

t.test("splitAddress parses IPv4 and IPv6 addresses and rejects invalid ones", async (t) => {
  t.strictSame(splitAddress("10.0.0.1:7946"), { host: "10.0.0.1", port: 7946 });
  t.strictSame(splitAddress("[fd00::1]:7946"), { host: "fd00::1", port: 7946 });
  for (const bad of ["", "host", "host:0", "host:70000", "fd00::1:7946", ":1"]) {
    t.equal(splitAddress(bad), undefined, bad);
  }
});

t.test("planRoutes relays to a remote dial-out-only node, but not to itself", async (t) => {
  const before = routingInputs([
    { id: "a", node: "n1" },
    { id: "b", node: "n2" },
  ]);
  const reports = new Map(before.observations.reports);
  for (const name of ["n1", "n2"]) {
    const known = reports.get(nodeId(name));
    if (known !== undefined) reports.set(nodeId(name), { ...known, isDialOutOnly: true });
  }
  const plan = planRoutes({ ...before, observations: { ...before.observations, reports } });
  const here = { kind: "local", address: "172.17.0.2", port: 80 };
  const relayed = { kind: "node", nodeId: "n2", host: "n2", port: 7946, isDetour: true };
  t.strictSame(plan.publishedPorts[0]?.backend.endpoints, [
    { taskId: "a", target: 80, via: here },
    { taskId: "b", target: 80, via: relayed },
  ]);
  const direct = planRoutes(before).publishedPorts[0]?.backend.endpoints[1];
  t.notOk(direct?.via.kind === "node" && direct.via.isDetour);
});

t.test("splitAddress requires a full match and a port from 1 to 65535", async (t) => {
  t.strictSame(splitAddress("a:1"), { host: "a", port: 1 });
  t.strictSame(splitAddress("[fe80::1%eth0]:65535"), { host: "fe80::1%eth0", port: 65_535 });
  for (const bad of ["a:65536", "a:80x", "a[::1]:80"]) t.equal(splitAddress(bad), undefined, bad);
});

t.test("planRoutes gives a doubly claimed port or path to the first service by key", async (t) => {
  const ingress = ["/b", "/a", "/c"].map((path) => ({ host: "a.example", path, port: 80 }));
  const given = routingInputs([], { spec: serviceSpec({ ports: [port(8080)], ingress }) });
  const services = new Map(
    [...given.state.services.values()].flatMap((service) =>
      ["web", "api", "zoo"].map((name) => [serviceKey("shop", name), service] as const),
    ),
  );
  const backend = { service: "shop/api", endpoints: [] };
  const { names: _discovery, ...table } = planRoutes({
    ...given,
    state: { ...given.state, services },
  });
  t.strictSame(table, {
    stateIndex: 7,
    readinessPeers: ["n2", "n3"].map((host) => ({ host, port: 7946 })),
    publishedPorts: [{ port: 8080, appProtocol: "auto", backend }],
    hostRoutes: ["/a", "/b", "/c"].map((path) => ({ host: "a.example", path, backend })),
    local: [],
    silentNodes: [],
  });
});

t.test("planRoutes excludes a replica whose data is incomplete", async (t) => {
  const given = routingInputs([
    { id: "a", node: "n1" },
    { id: "b", node: "n2" },
  ]);
  const without = (state: Partial<ClusterState>, observations: Partial<Observations>) => {
    const { publishedPorts, local } = planRoutes({
      ...given,
      state: { ...given.state, ...state },
      observations: { ...given.observations, ...observations },
    });
    const routed = publishedPorts.flatMap(({ backend }) => backend.endpoints);
    return { routed: routed.map((each) => each.taskId), offered: local.map((each) => each.taskId) };
  };
  t.strictSame(without({}, { reports: new Map() }), { routed: [], offered: [] }, "no task status");
  t.strictSame(
    without({}, { members: new Map() }),
    { routed: ["a"], offered: ["a"] },
    "no membership",
  );
  t.strictSame(
    without({ nodes: new Map() }, {}),
    { routed: ["a"], offered: ["a"] },
    "no node address",
  );
  t.strictSame(without({ services: new Map() }, {}), { routed: [], offered: ["a"] }, "no service");
});

t.test(
  "planRoutes keeps previous endpoints for each port of a task that still exists",
  async (t) => {
    const ingress = [{ host: "a.example", path: "/", port: 81 }];
    const spec = serviceSpec({ ports: [port(8080)], ingress });
    const given = routingInputs([{ id: "a", node: "n2" }], { spec });
    const via = { kind: "node", nodeId: nodeId("n2"), host: "n2", port: 7946 } as const;
    const routesTo = (...ids: readonly string[]) => {
      const createBackend = (target: number) => ({
        service: web,
        endpoints: ids.map((id) => ({ taskId: taskId(id), target, via })),
      });
      return {
        ...planRoutes(given),
        publishedPorts: [{ port: 8080, appProtocol: "auto", backend: createBackend(80) } as const],
        hostRoutes: [{ host: "a.example", path: "/", backend: createBackend(81) }],
      };
    };
    const observations = { ...given.observations, reports: new Map() };
    t.strictSame(
      planRoutes({ ...given, observations, previous: indexTable(routesTo("a", "gone")) }),
      routesTo("a"),
    );
  },
);

t.test(
  "planRoutes replaces previous local endpoints once the local agent has reported",
  async (t) => {
    const previous = indexTable(planRoutes(routingInputs([{ id: "a", node: "n1" }])));
    t.strictSame(planRoutes({ ...routingInputs([{ id: "b", node: "n1" }]), previous }).local, [
      { taskId: "b", target: 80, address: "172.17.0.2", port: 80 },
    ]);
  },
);

t.test("planRoutes sorts node lists by id and excludes the local node", async (t) => {
  const given = routingInputs([], { members: { n1: "failed", n2: "failed", n3: "failed" } });
  const removedNodes = new Set(["n9", "n8"].map(nodeId));
  const plan = planRoutes({ ...given, state: { ...clusterOf("n3", "n2", "n1"), removedNodes } });
  t.strictSame(
    plan.silentNodes.map((each) => each.nodeId),
    ["n2", "n3"],
  );
  t.strictSame(
    plan.unattendedNodes?.map((each) => each.nodeId),
    ["n2", "n3"],
  );
  t.strictSame(plan.removedNodes, ["n8", "n9"]);
});

t.test(
  "planRoutes sends no removal notice to a suspect, unknown or addressless node",
  async (t) => {
    const given = routingInputs([], { members: { n2: "suspect", n3: "left" } });
    const nodes = new Map(clusterOf("n1", "n2", "n4").nodes);
    nodes.set(nodeId("n3"), clusterNode("n3", { address: "" }));
    const state = { ...given.state, nodes, removedNodes: new Set([nodeId("n9")]) };
    t.equal(planRoutes({ ...given, state }).unattendedNodes, undefined);
  },
);

t.test("planRoutes makes a service on a shared route inherit basic auth users", async (t) => {
  const [ann, bob] = ["ann", "bob"].map((name) => [{ name, hash: "x" }]);
  const shares = [
    ["/", undefined],
    ["/", ann],
    ["/", bob],
    ["/open", undefined],
  ] as const;
  const services = shares.flatMap(([path, users], i) => {
    const ingress = [{ host: "a.test", path, port: 80, options: { weight: 1, users } }];
    const { state } = routingInputs([], { spec: serviceSpec({ ingress }) });
    return [...state.services.values()].map((each) => [serviceKey("shop", `s${i}`), each] as const);
  });
  const given = routingInputs([]);
  const { hostRoutes } = planRoutes({
    ...given,
    state: { ...given.state, services: new Map(services) },
  });
  t.strictSame(
    hostRoutes.map(({ options }) => options?.users),
    [ann, ann, bob, undefined],
  );
});

t.test("planRoutes gives a canary its weight, or else its share of the tasks", async (t) => {
  const replicas = [1, 0, 0, 0].map((revision, i) => ({ id: `t${i}`, node: "n1", revision }));
  const balancingWith = (weightPercent: number | undefined, running = replicas) => {
    const share = { kind: "count", count: 1 } as const;
    const strategy = { kind: "canary", share, weightPercent, bakeMs: 0, pauses: true } as const;
    const spec = serviceSpec({
      ports: [port(8080)],
      update: { ...serviceSpec().update, strategy },
    });
    return planRoutes(routingInputs(running, { spec })).publishedPorts[0]?.backend.balancing;
  };
  t.strictSame(balancingWith(undefined), { canary: { taskIds: ["t0"], share: 0.25 } });
  t.equal(balancingWith(5)?.canary?.share, 0.05);
  t.equal(
    balancingWith(5, replicas.slice(0, 1)),
    undefined,
    "a canary without stable replicas needs no split",
  );
});

t.test("planRoutes prefers local replicas, and keeps the others as fallbacks", async (t) => {
  const spec = serviceSpec({ ports: [port(8080)], balance: { locality: "node" } });
  const replicas = ["n2", "n1"].map((node, i) => ({ id: `t${i}`, node }));
  const backend = planRoutes(routingInputs(replicas, { spec })).publishedPorts[0]?.backend;
  t.strictSame(backend?.balancing?.tiers, [["t1"]]);
  t.equal(backend?.endpoints.length, 2);
});

t.test(
  "a published port without endpoints says whether a container is being started",
  async (t) => {
    const isStarting = (...replicas: readonly Replica[]) =>
      planRoutes(routingInputs(replicas)).publishedPorts[0]?.backend.isStarting;
    const starting: Replica = { id: "a", node: "n1", phase: "starting" };
    t.equal(isStarting(starting), true);
    t.equal(isStarting({ ...starting, phase: "preparing" }), undefined, "a pull may take long");
    t.equal(isStarting({ ...starting, desired: "stopped" }), undefined);
    t.equal(isStarting(starting, { id: "b", node: "n2" }), undefined);
  },
);

t.test(
  "a published port leads to unready replicas if none is ready, but a route does not",
  async (t) => {
    const spec = serviceSpec({
      ports: [port(8080)],
      ingress: [{ host: "shop.example", path: "/", port: 80 }],
    });
    const unready: Replica[] = [
      { id: "a", node: "n1", health: "starting" },
      { id: "b", node: "n2", health: "unhealthy" },
      { id: "c", node: "n3", health: "starting", desired: "stopped" },
    ];
    t.strictSame(selectEndpointIds(unready, { spec }), ["a", "b"]);
    t.strictSame(selectEndpointIds([...unready, { id: "d", node: "n3" }], { spec }), ["d"]);
    const { hostRoutes } = planRoutes(routingInputs(unready, { spec }));
    t.strictSame(
      hostRoutes.map(({ backend }) => backend.endpoints),
      [[]],
    );
  },
);
