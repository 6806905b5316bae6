import t, { type Test } from "tap";
import { predictConnection } from "../../../../src/features/diagnostics/network/io/predict-connection.ts";
import { compileIpBlock } from "../../../../src/features/kubernetes/policies/ip-blocks.ts";
import { nodeId, randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { isInRange, parseCidr } from "../../../../src/model/state/index.ts";
import { authorizeConnection } from "../../../../src/proxy/discovery/authorize-connection.ts";
import {
  type IpProtocol,
  planStartupIsolation,
  ServiceDirectory,
} from "../../../../src/proxy/discovery/index.ts";
import type { NatPlan, PodFilter } from "../../../../src/proxy/discovery/nat-plan.ts";
import { buildIpTable } from "../../../../src/proxy/discovery/nft-rules.ts";
import {
  type NatInputs,
  planNat,
  planNatUpdate,
} from "../../../../src/proxy/discovery/plan-nat.ts";
import { planPodFilters } from "../../../../src/proxy/discovery/pod-policy.ts";
import {
  discoveryOf,
  type IndexedTable,
  indexTable,
  replaceEntries,
} from "../../../../src/proxy/table/indexed-table.ts";
import { defined, directoryOf, natInputsOf } from "../../../proxy/discovery/discovery-fixture.ts";
import { KubeHarness } from "../harness.ts";
import {
  application,
  createPlanner,
  ingress,
  manifest,
  namespace,
  refusedFields,
  rule,
} from "../routes/fixture.ts";

const pods = ["shop/db", "shop/web", "shop/job", "ops/web"];
const app = (name: string) => ({ podSelector: { matchLabels: { app: name } } });
const team = { namespaceSelector: { matchLabels: { team: "ops" } } };
const policy = (path: string, spec: object) =>
  manifest("networking.k8s.io/v1", "NetworkPolicy", path, spec);

type Packet = {
  readonly from: string;
  readonly to: string;
  readonly protocol: string;
  readonly port: number;
};

/** Evaluates packet filters as the kernel does. */
function passes(filters: readonly PodFilter[], { from, to, protocol, port }: Packet): boolean {
  return filters.every(({ direction, members, rules }) => {
    const [own, peer] = direction === "egress" ? [from, to] : [to, from];
    const match = rules.find(
      ({ peers = [peer], ports = { protocol, first: port, last: port } }) =>
        peers.some((each) => each === peer || isInRange(parseCidr(each), peer)) &&
        ports.protocol === protocol &&
        ports.first <= port &&
        port <= ports.last,
    );
    return !members.includes(own) || match?.isAllowed === true;
  });
}

async function start(t: Test) {
  const kube = await KubeHarness.start({ nodes: ["n1"] });
  t.teardown(() => kube[Symbol.asyncDispose]());
  await kube.apply(
    namespace("shop"),
    namespace("ops", { team: "ops" }),
    ...pods.flatMap((each) => application(each)),
  );
  kube.run();
  for (const [i, id] of [...kube.cluster.state.tasks.keys()].entries())
    kube.cluster.setStatus(id, { network: { address: `172.17.0.${i + 2}`, tcp: [8080], udp: [] } });
  const plan = createPlanner(kube);
  const look = () => {
    const directory = directoryOf(defined(plan().names));
    const filters = planPodFilters(directory);
    const find = (path: string) => defined(directory.table.services.get(path)?.tasks[0]);
    const bridge = (path: string) =>
      path.includes("/") ? defined(find(path).here?.address) : path;
    const inKernel = (from: string, to: string, port = 8080, protocol: IpProtocol = "tcp") =>
      passes(filters, { from: bridge(from), to: bridge(to), protocol, port });
    /** Throws unless the proxy and the kernel agree. */
    const allows = (from: string, to: string, port = 8080, protocol: IpProtocol = "tcp") => {
      const caller = { kind: "task", task: find(from).id, address: find(from).address } as const;
      const connection = { protocol, port, to: find(to).address, task: find(to).id, caller };
      const { kind } = authorizeConnection(directory, connection, {
        nodes: [nodeId("n1")],
        isUnattended: false,
      });
      if ((kind === "admitted") !== inKernel(from, to, port, protocol))
        throw new Error(`${from} to ${to}:${port}/${protocol} is ${kind} only in the proxy`);
      return kind === "admitted";
    };
    const clientsOf = (to: string, port?: number, protocol?: IpProtocol) =>
      pods.filter((from) => from !== to && allows(from, to, port, protocol));
    return { find, inKernel, allows, clientsOf };
  };
  return { kube, plan, look };
}

t.test("ingress rules select clients by pod, namespace and address", async (t) => {
  const { kube, look } = await start(t);
  const address = `${look().find("shop/job").address}/32`;
  const cases = [
    [[app("web")], ["shop/web"]],
    [[{ podSelector: {} }], ["shop/web", "shop/job"]],
    [[team], ["ops/web"]],
    [[{ namespaceSelector: {}, ...app("web") }], ["shop/web", "ops/web"]],
    [[{ ...team, ...app("job") }], []],
    [
      [team, app("job")],
      ["shop/job", "ops/web"],
    ],
    [
      [{ podSelector: { matchExpressions: [{ key: "app", operator: "NotIn", values: ["web"] }] } }],
      ["shop/job"],
    ],
    [[{ ipBlock: { cidr: address } }], ["shop/job"]],
    [[{ ipBlock: { cidr: "0.0.0.0/0", except: [address] } }], ["shop/web", "ops/web"]],
    [[{ ipBlock: { cidr: "0.0.0.0/0", except: ["10.0.0.0/8"] } }], []],
    [[{ ipBlock: { cidr: "::/0" } }], []],
  ] as const;
  for (const [from, clients] of cases) {
    await kube.apply(policy("shop/p", { ...app("db"), ingress: [{ from }] }));
    t.strictSame(look().clientsOf("shop/db"), clients, JSON.stringify(from));
  }
  t.equal(look().clientsOf("shop/web").length, 3, "an unselected pod stays open");
});

t.test("the kernel refuses denied ports, and an update of its rules misses none", async (t) => {
  const { kube, plan } = await start(t);
  let table: IndexedTable | undefined;
  const readInputs = () => {
    table = indexTable(plan(), table);
    return natInputsOf(new ServiceDirectory(defined(discoveryOf(table))));
  };
  const listRules = (natPlan: NatPlan) =>
    new Set(buildIpTable(natPlan).sets.get("denied")?.elements);
  let inputs = readInputs();
  let installed = listRules(planNat(inputs));
  /** Returns the clients to which the Service `db` is denied. */
  const update = (limit: Pick<NatInputs, "deniedPairsMax"> = {}) => {
    const fresh = readInputs();
    const next = { ...fresh, ...limit, ports: replaceEntries(inputs.ports, fresh.ports) };
    const { before, after } = planNatUpdate(inputs, next);
    inputs = next;
    installed = installed.difference(listRules(before)).union(listRules(after));
    t.strictSame([...installed].sort(), [...listRules(planNat(next))].sort());
    const { entries, containers } = next.directory;
    const clients = defined(planNat(next).deniedPorts)
      .filter(({ address }) => entries.get(address)?.service.key === "shop/svc:db")
      .map(({ source }) => containers.get(source)?.service.key);
    return [...new Set(clients)].sort();
  };
  await kube.apply(policy("shop/in", { ...app("db"), ingress: [{ from: [app("web")] }] }));
  t.strictSame(update(), ["ops/web", "shop/job"]);
  await kube.apply(policy("shop/in", { ...app("db"), ingress: [{ from: [app("job")] }] }));
  t.strictSame(update(), ["ops/web", "shop/web"], "only the destination has changed");
  await kube.apply(policy("shop/out", { ...app("job"), policyTypes: ["Egress"] }));
  t.strictSame(update(), ["ops/web", "shop/job", "shop/web"], "only the source has changed");
  t.strictSame(update({ deniedPairsMax: 10 }), [], "too many pairs are left to the proxy");
  t.equal(update().length, 3);
});

t.test("ports match by name, range and protocol, and policies add up", async (t) => {
  const { kube, look } = await start(t);
  await kube.apply(
    policy("shop/named", { ingress: [{ ports: [{ port: "http" }, { port: "absent" }] }] }),
    policy("shop/range", {
      ingress: [
        { ports: [{ protocol: "UDP", port: 10, endPort: 12 }] },
        { ports: [{ protocol: "SCTP" }] },
      ],
    }),
  );
  const open = (protocol: IpProtocol) =>
    [9, 10, 12, 13, 8080].filter((port) => look().allows("shop/web", "shop/db", port, protocol));
  t.strictSame([open("tcp"), open("udp")], [[8080], [10, 12]]);
});

t.test("egress rules limit pods and outside addresses, and both ends must allow", async (t) => {
  const { kube, look } = await start(t);
  const egress = [
    { to: [app("db")], ports: [{ port: "http" }] },
    { to: [{ ipBlock: { cidr: "192.0.2.0/24", except: ["192.0.2.64/26"] } }] },
  ];
  await kube.apply(policy("shop/p", { ...app("web"), egress }));
  const { allows, inKernel } = look();
  t.strictSame(
    [
      allows("shop/web", "shop/db"),
      allows("shop/web", "shop/db", 1),
      allows("shop/web", "shop/job"),
    ],
    [true, false, false],
  );
  t.strictSame(
    [63, 64, 127, 128].map((n) => inKernel("shop/web", `192.0.2.${n}`)),
    [true, false, false, true],
  );
  await kube.apply(policy("shop/deny", app("db")));
  t.notOk(look().allows("shop/web", "shop/db"));
});

t.test("the proxy and the packet filters agree on random policies", async (t) => {
  const { kube, look } = await start(t);
  const random = seededRandom(58);
  const some = <T>(...all: readonly T[]) => all.filter(() => randomBelow(random, 3) === 0);
  const blocks = ["0.0.0.0/0", "172.16.0.0/12", "198.18.1.0/30"].map((cidr) => ({
    ipBlock: { cidr },
  }));
  const rules = (key: string) =>
    some(1, 2, 3, 4).map(() => ({
      [key]: some<object>(app("web"), app("db"), team, ...blocks),
      ports: some<object>(
        { port: "http" },
        { port: 53, protocol: "UDP" },
        { port: 1, endPort: 99 },
      ),
    }));
  const counts = new Set<number>();
  for (let round = 0; round < 40; round++) {
    await kube.apply(
      policy(defined(pods[round % 4]), {
        ...some(app("web"), app("db"))[0],
        ingress: rules("from"),
        egress: rules("to"),
      }),
    );
    const { clientsOf } = look();
    for (const to of pods)
      for (const clients of [clientsOf(to), clientsOf(to, 53), clientsOf(to, 53, "udp")])
        counts.add(clients.length);
  }
  t.strictSame(counts, new Set([0, 1, 2, 3]));
});

t.test("relabeling a namespace or a pod changes what it may reach", async (t) => {
  const { kube, look } = await start(t);
  await kube.apply(policy("shop/p", { ingress: [{ from: [team, app("admin")] }] }));
  t.strictSame(look().clientsOf("shop/db"), ["ops/web"]);
  const job = defined(application("shop/job")[0]);
  await kube.apply(namespace("ops"), {
    ...job,
    metadata: { ...job.metadata, labels: { app: "admin" } },
  });
  t.strictSame(look().clientsOf("shop/db"), ["shop/job"]);
});

t.test("a policy that allows everything leaves the route table as it was", async (t) => {
  const { kube, plan } = await start(t);
  const { names } = plan();
  await kube.apply(policy("shop/deny", {}), policy("shop/allow", { ingress: [{}], egress: [{}] }));
  t.strictSame(plan().names, names);
});

t.test("routes and node ports reach a pod only if its policy allows them", async (t) => {
  const { kube, plan } = await start(t);
  const ports = [{ port: 80, targetPort: 8080 }];
  await kube.apply(
    manifest("v1", "Service", "shop/public", { type: "NodePort", selector: { app: "web" }, ports }),
    ingress("shop/web", { rules: [rule("x.test", "/", "web")] }),
  );
  const cases = [
    [[], 0, 0],
    [[{ ports: [{ port: 8080 }] }], 1, 1],
    [[{ ports: [{ port: 80 }] }], 0, 0],
    [[{ from: [{ podSelector: {} }] }], 0, 0],
    [
      [
        {
          from: [
            {
              namespaceSelector: {
                matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" },
              },
            },
          ],
        },
      ],
      1,
      0,
    ],
    [[{ from: [{ ipBlock: { cidr: "0.0.0.0/0" } }] }], 1, 1],
    [[{ from: [{ ipBlock: { cidr: "0.0.0.0/0", except: ["192.0.2.0/24"] } }] }], 0, 0],
  ] as const;
  for (const [rules, ...expected] of cases) {
    await kube.apply(policy("shop/p", { ingress: rules }));
    const { hostRoutes, publishedPorts } = plan();
    t.strictSame(
      [...hostRoutes, ...publishedPorts].map(({ backend }) => backend.endpoints.length),
      expected,
      JSON.stringify(rules),
    );
  }
});

t.test("unknown containers are isolated while a limited pod starts", async (t) => {
  const { kube, plan, look } = await start(t);
  await kube.apply(
    policy("shop/in", app("db")),
    policy("shop/out", { ...app("web"), policyTypes: ["Egress"] }),
  );
  const isolation = (path: string) =>
    planStartupIsolation(defined(plan().names), new Set([look().find(path).id]));
  t.strictSame(pods.map(isolation), ["apart", "internal", undefined, undefined]);
});

t.test("deleting a namespace keeps its policies until its pods have stopped", async (t) => {
  const { kube, look } = await start(t);
  await kube.apply(policy("shop/p", { ...app("db"), ingress: [{ from: [app("web")] }] }));
  await kube.delete("Namespace", "shop");
  t.strictSame(look().clientsOf("shop/db"), ["shop/web"]);
  kube.run(120_000);
  t.equal((await kube.request("GET", "/api/v1/namespaces/shop")).status, 404);
});

t.test("why names the policy's side that denies a connection", async (t) => {
  const { kube, plan } = await start(t);
  await kube.apply(
    policy("shop/in", app("db")),
    policy("shop/out", { ...app("web"), policyTypes: ["Egress"] }),
  );
  const directory = directoryOf(defined(plan().names));
  const explain = (client: string, host: string) =>
    predictConnection({
      ...kube.deps.facts(),
      directory,
      from: defined(directory.table.services.get(client)),
      target: { host, protocol: "tcp", port: 80 },
    });
  t.match(explain("shop/job", "db"), { cause: "network_policy", message: "ingress of shop/db" });
  t.match(explain("shop/web", "192.0.2.1"), {
    cause: "network_policy",
    message: "egress of shop/web",
  });
  t.equal(explain("shop/job", "web").cause, null);
});

t.test("an IP block is masked, and split around its exceptions", async (t) => {
  t.strictSame(compileIpBlock({ cidr: "10.0.0.7/24", except: ["10.0.0.64/26", "10.0.0.96/27"] }), {
    cidrs: ["10.0.0.0/26", "10.0.0.128/25"],
  });
});

t.test("an invalid NetworkPolicy is refused with its field", async (t) => {
  await using kube = await KubeHarness.start();
  const cases = [
    [{ from: [{}] }, "from[0]"],
    [{ from: [{ ...team, ipBlock: { cidr: "10.0.0.0/8" } }] }, "from[0]"],
    [{ from: [{ ipBlock: { cidr: "10.0.0.0/33" } }] }, "from[0].ipBlock.cidr"],
    [{ from: [{ ipBlock: { cidr: "10.1/8" } }] }, "from[0].ipBlock.cidr"],
    [
      { from: [{ ipBlock: { cidr: "10.0.0.0/8", except: ["11.0.0.0/16"] } }] },
      "from[0].ipBlock.except[0]",
    ],
    [{ ports: [{ port: 70_000 }] }, "ports[0].port"],
    [{ ports: [{ port: "http", endPort: 90 }] }, "ports[0].endPort"],
    [{ ports: [{ protocol: "ICMP" }] }, "ports[0].protocol"],
  ] as const;
  for (const [each, field] of cases)
    t.strictSame(refusedFields(await kube.tryApply(policy("p", { ingress: [each] }))), [
      `spec.ingress[0].${field}`,
    ]);
});

t.test("a namespace's policies are limited in size together", async (t) => {
  await using kube = await KubeHarness.start();
  const numbers = Array.from({ length: 60 }, (_, i) => i + 1);
  const large = {
    ingress: [{ from: numbers.map((n) => app(`a${n}`)), ports: numbers.map((port) => ({ port })) }],
  };
  await kube.apply(policy("one", large), policy("one", { ...large, ...app("db") }));
  t.strictSame(refusedFields(await kube.tryApply(policy("two", large))), ["spec"]);
});

t.test("a limited pod waits for a node that can enforce its policy", async (t) => {
  await using kube = await KubeHarness.start({ nodes: ["n1"] });
  kube.cluster.withoutPodFilter.add("n1");
  t.match((await kube.tryApply(policy("db", app("db")))).warnings, "cannot be enforced on n1");
  await kube.apply(
    policy("job", app("job")),
    policy("web", { ...app("web"), ingress: [{}] }),
    ...["db", "job", "web"].flatMap((name) => application(name)),
  );
  const listPlaced = () => {
    kube.run();
    return [...kube.cluster.state.tasks.values()]
      .map(({ service }) => service.split("/")[1])
      .sort();
  };
  t.strictSame(listPlaced(), ["web"]);
  t.match(JSON.stringify((await kube.get("Pod", "db")).status), "no firewall");
  await kube.delete("NetworkPolicy", "job");
  t.strictSame(listPlaced(), ["job", "web"]);
  kube.cluster.withoutPodFilter.clear();
  t.strictSame(listPlaced(), ["db", "job", "web"]);
});
