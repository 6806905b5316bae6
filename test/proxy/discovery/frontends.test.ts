import type { Socket } from "node:net";
import t from "tap";
import { Cell, nodeId, seededRandom, taskId } from "../../../src/lib/index.ts";
import { drainTimeMs } from "../../../src/model/spec/index.ts";
import { authorizeConnection } from "../../../src/proxy/discovery/authorize-connection.ts";
import {
  type ConnectionRoute,
  selectTargetTasks,
  targetPortOf,
} from "../../../src/proxy/discovery/index.ts";
import { ConnectionRouter } from "../../../src/proxy/discovery/io/connection-router.ts";
import { buildIpTable } from "../../../src/proxy/discovery/nft-rules.ts";
import { planNat, planServicePorts } from "../../../src/proxy/discovery/plan-nat.ts";
import { RefusalCounts } from "../../../src/proxy/discovery/refusal-counts.ts";
import { planRoutes } from "../../../src/proxy/index.ts";
import { LocalUsage } from "../../../src/proxy/io/upstream/local-usage.ts";
import { serviceSpec, task, updateTasks } from "../../builders.ts";
import { podsOf, webPort } from "../../model/state/objects/frontend-builders.ts";
import { taskStatus } from "../../model/state/reports.ts";
import { defined, natInputsOf } from "./discovery-fixture.ts";
import { PodFixture } from "./pod-fixture.ts";

const resolver = "198.18.0.1";

const webOn = (...nodes: readonly string[]) =>
  new PodFixture()
    .add("web", nodes, podsOf("web"))
    .add("blog/client", ["n1"], podsOf("client"))
    .expose("web");

function targetsOf(cluster: PodFixture, name = "svc:web", port = 8): string {
  return selectTargetTasks(cluster.entry(name), "tcp", port)
    .map((task) => `${task.id}:${targetPortOf(task, "tcp", port)}`)
    .join(" ");
}

/** Returns the routes of some connections from a task on n1 to the frontend `web`. */
async function connect(cluster: PodFixture, from: string, count = 1) {
  const directory = cluster.directory();
  const routes: ConnectionRoute[] = [];
  const router = new ConnectionRouter({
    transport: {
      connect: async (_socket, route) => void routes.push(route),
      openFlow: async () => "absent",
    },
    directory: new Cell(directory),
    refusals: new RefusalCounts(),
    usage: new LocalUsage(),
    hostNetwork: () => ({ resolver, hasFastPath: true }),
    random: seededRandom(1),
    isDaemonAttached: () => true,
  });
  const to = { protocol: "tcp", address: cluster.entry("svc:web").address, port: 8 } as const;
  for (let i = 0; i < count; i += 1)
    await router.connect(
      {} as Socket,
      defined(directory.tasks.get(taskId(from))),
      to,
      () => undefined,
    );
  return routes;
}

function fastPathsOf(cluster: PodFixture) {
  const { address } = cluster.entry("svc:web");
  return planNat(natInputsOf(cluster.directory())).fastPaths.filter(
    (each) => each.address === address,
  );
}

t.test(
  "a frontend selects pods across the workloads of its namespace, and resolves ports for each",
  async (t) => {
    const named = (port: number) =>
      podsOf("web", { ports: [{ name: "http", protocol: "tcp", port }] });
    const cluster = webOn("n1", "n2")
      .add("a", ["n1"], named(81))
      .add("b", ["n1"], named(82))
      .add("blog/web", ["n1"], named(80));
    t.equal(targetsOf(cluster), "a1:80 b1:80 web1:80 web2:80");
    t.equal(targetsOf(cluster, "svc:web", 80), "", "the target port is not open");
    cluster.expose("web", { ports: [{ ...webPort, target: "http" }] });
    t.equal(targetsOf(cluster), "a1:81 b1:82");
    t.strictSame(fastPathsOf(cluster), [], "the kernel translates to one port only");
    t.equal(
      targetsOf(cluster.setNetwork("b1", { tcp: [82] })),
      "b1:82",
      "listening pods come first",
    );
    cluster.expose("web", { selector: { "statefulset.kubernetes.io/pod-name": "web-1" } });
    t.equal(targetsOf(cluster), "web2:80");
    t.equal(targetsOf(cluster.expose("web", { selector: {} })), "");
  },
);

t.test(
  "only ready pods get a frontend's connections, but each is reachable at its own address",
  async (t) => {
    const cluster = webOn("n1", "n2", "n3")
      .setStatus("web1", { phase: "preparing" })
      .setStatus("web2", { health: "unhealthy" })
      .stop("web3");
    t.equal(targetsOf(cluster), "");
    t.strictSame(planServicePorts(cluster.entry("svc:web").service), []);
    for (const slot of [1, 2, 3]) t.equal(targetsOf(cluster, `web.${slot}`, 80), `web${slot}:80`);
    t.equal(targetsOf(cluster.expose("web", { includesUnready: true })), "web1:80 web2:80");
  },
);

t.test("with unready pods included, a terminating pod serves while no other listens", async (t) => {
  const ports = [{ ...webPort, nodePort: 30_000 }];
  const cluster = webOn("n2", "n3").expose("web", { includesUnready: true, ports }).stop("web1");
  const listEndpoints = () =>
    planRoutes(cluster.inputs()).publishedPorts[0]?.backend.endpoints.map(({ taskId }) => taskId);
  t.equal(targetsOf(cluster), "web2:80");
  t.strictSame(listEndpoints(), ["web2"]);
  t.equal(targetsOf(cluster.setNetwork("web2", { tcp: [] })), "web1:80");
  t.strictSame(listEndpoints(), ["web1"]);
  cluster.setMember("n2", "failed");
  t.strictSame(listEndpoints(), ["web2"]);
});

t.test("a frontend prefers near pods if asked to, and avoids suspect nodes", async (t) => {
  const cluster = webOn("n1", "n2", "n3").setMember("n3", "suspect");
  t.equal(targetsOf(cluster), "web1:80 web2:80");
  t.equal(targetsOf(cluster.expose("web", { locality: "node" })), "web1:80");
});

t.test("the kernel translates a frontend's port, except for its own pods", async (t) => {
  const cluster = webOn("n1");
  const { address } = cluster.entry("svc:web");
  t.strictSame(fastPathsOf(cluster), [
    { address, port: 8, targets: ["172.17.0.2"], total: 1, targetPort: 80 },
  ]);
  const { sets } = buildIpTable(planNat(natInputsOf(cluster.directory())));
  t.ok(sets.get("itself")?.elements.includes(`172.17.0.2 . ${address}`));
  t.notOk(sets.get("sole")?.elements.some((each) => each.startsWith(`${address} `)));
  t.strictSame(await connect(cluster, "web1"), [
    { kind: "local", address: "172.17.0.2", port: 80, from: resolver },
  ]);
});

t.test("a remote node admits a connection even if its frontend has changed", async (t) => {
  const cluster = webOn("n2");
  const [route] = await connect(cluster, "blogclient1");
  const connection = defined(route?.kind === "node" ? route.connection : undefined);
  const remote = cluster.expose("web", { selector: {} }).directory("n2");
  t.has(authorizeConnection(remote, connection, { nodes: [nodeId("n1")], isUnattended: false }), {
    destination: { address: "172.17.0.2", port: 80 },
  });
});

t.test("session affinity keeps a client on one pod", async (t) => {
  const cluster = webOn("n1", "n2", "n3");
  const countPods = async () =>
    new Set((await connect(cluster, "web1", 6)).map((each) => JSON.stringify(each))).size;
  t.equal(await countPods(), 3);
  cluster.expose("web", { isSticky: true });
  t.equal(await countPods(), 1);
  t.strictSame(fastPathsOf(cluster), []);
});

t.test(
  "a node port leads to an undeclared port, which stays open to peers while its pod drains",
  async (t) => {
    const port = { ...webPort, target: 81, nodePort: 30_000 };
    const cluster = webOn("n1", "n2").expose("web", {
      ports: [port, { ...port, protocol: "udp" }],
    });
    const listEndpoints = () =>
      planRoutes(cluster.inputs()).publishedPorts.flatMap(({ port, backend }) =>
        backend.endpoints.map(
          ({ taskId, target, via }) => `${port} ${via.kind} ${taskId}:${target}`,
        ),
      );
    t.strictSame(listEndpoints(), ["30000 local web1:81", "30000 node web2:81"]);
    t.strictSame(cluster.entry("svc:web").service.published, [{ port: 30_000, target: 8 }]);
    cluster.stop("web2");
    t.strictSame(listEndpoints(), ["30000 local web1:81"]);
    t.strictSame(planRoutes(cluster.inputs("n2")).local.at(-1), {
      taskId: "web2",
      target: 81,
      address: "172.17.0.3",
      port: 81,
    });
  },
);

t.test("a long grace period does not prolong the drain of a pod", async (t) => {
  t.equal(drainTimeMs({ ...podsOf("db").template, stopGracePeriodMs: 86_400_000 }), 10_000);
});

t.test("a pod reaches its successor, which has its address, through the proxy", async (t) => {
  const next = task({ id: taskId("next"), revision: 2 });
  const cluster = webOn("n1")
    .stop("web1")
    .apply(
      { kind: "put_services", specs: [serviceSpec(podsOf("new"))], nowMs: 2 },
      updateTasks({ create: [next] }),
    );
  cluster.statuses.set(
    next.id,
    taskStatus({ taskId: next.id, network: { address: "172.17.0.9", tcp: [80], udp: [] } }),
  );
  const { address } = cluster.expose("web", { selector: { app: "new" } }).entry("svc:web");
  const { sets } = buildIpTable(planNat(natInputsOf(cluster.directory())));
  t.ok(sets.get("itself")?.elements.includes(`172.17.0.2 . ${address}`));
  t.strictSame(await connect(cluster, "web1"), [
    { kind: "local", address: "172.17.0.9", port: 80, from: resolver },
  ]);
});
