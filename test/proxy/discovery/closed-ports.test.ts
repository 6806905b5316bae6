import t from "tap";
import { listTargetPorts } from "../../../src/agent/expected-ports.ts";
import { WatchedNetwork } from "../../../src/agent/network/watched-network.ts";
import { taskId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../src/model/spec/index.ts";
import { maxListeningPorts } from "../../../src/model/state/index.ts";
import { planNat, planServicePorts } from "../../../src/proxy/discovery/plan-nat.ts";
import { planRoutes } from "../../../src/proxy/index.ts";
import { planClosedPorts } from "../../../src/proxy/io/listeners/closed-ports.ts";
import { indexTable } from "../../../src/proxy/table/indexed-table.ts";
import { container, upSince } from "../../agent/containers.ts";
import { podsOf, webPort } from "../../model/state/objects/frontend-builders.ts";
import { configuration } from "../fixtures/harness.ts";
import { natInputsOf } from "./discovery-fixture.ts";
import { PodFixture } from "./pod-fixture.ts";

const nodePort = 30_000;

/** The pod `web1` on n2 is ready, and listens on no port. */
function silentPod(more: Partial<TaskTemplate> = {}): PodFixture {
  return new PodFixture()
    .add("web", ["n2"], { template: { ...podsOf("web").template, ...more } })
    .expose("web", { ports: [{ ...webPort, nodePort }] })
    .setNetwork("web1", { pid: 1, tcp: [], udp: [] });
}

const withSibling = () => silentPod().add("old", ["n3"], podsOf("web"));
const manyPorts = Array.from({ length: maxListeningPorts }, (_, i) => 1_000 + i);
const invisible = { network: { address: "172.17.0.2", tcp: [], udp: [] } };

const cases = {
  refuse: {
    "the pod does not listen": () => silentPod(),
    "it listens on the Service's port, not the target": () =>
      silentPod().setNetwork("web1", { tcp: [8] }),
    "the only pod terminates": () =>
      silentPod()
        .setNetwork("web1", { tcp: [80] })
        .stop("web1"),
    "only an unready pod listens": () => withSibling().setStatus("old1", { health: "unhealthy" }),
  },
  accept: {
    "the pod listens": () => silentPod().setNetwork("web1", { tcp: [80] }),
    "another pod listens": withSibling,
    "the pod is just taking over from another": () => withSibling().stop("old1"),
    "its sockets are invisible": () => silentPod().setStatus("web1", invisible),
    "its ports exceed a report": () => silentPod().setNetwork("web1", { tcp: manyPorts }),
    "its node's report may be stale": () => silentPod().setMember("n2", "suspect"),
    "it can add NAT rules": () => silentPod({ capAdd: ["NET_ADMIN"] }),
    "it is privileged": () => silentPod({ engine: { privileged: true } }),
  },
};

for (const [verb, conditions] of Object.entries(cases))
  for (const [condition, build] of Object.entries(conditions))
    t.test(`a cluster IP and a node port ${verb} if ${condition}`, async (t) => {
      const cluster = build();
      const isRefused = verb === "refuse";
      t.equal(planServicePorts(cluster.entry("svc:web").service).length === 0, isRefused);
      const { publishedPorts } = planRoutes(cluster.inputs());
      t.strictSame(
        publishedPorts.map(({ isClosed = false }) => isClosed),
        [isRefused],
      );
    });

t.test("a restarted daemon refuses no port of a node that has not reported", async (t) => {
  const cluster = silentPod();
  const previous = cluster.table();
  cluster.unreported.add("n2");
  const frontends = cluster.table("n1", previous).services.filter(({ frontend }) => frontend);
  t.equal(frontends.flatMap(planServicePorts).length, 1);
});

t.test("UDP is forwarded to a port that was not reported", async (t) => {
  const cluster = silentPod().expose("web", { ports: [{ ...webPort, protocol: "udp" }] });
  t.equal(planServicePorts(cluster.entry("svc:web").service).length, 1);
});

t.test("on the pod's node, the kernel forwards a port before it is reported", async (t) => {
  const { fastPaths } = planNat(natInputsOf(silentPod().directory("n2")));
  t.strictSame(
    fastPaths.map(({ port, targetPort }) => ({ port, targetPort })),
    [{ port: 8, targetPort: 80 }],
  );
});

t.test("an old pod is scanned every second until it opens a Service's port", async (t) => {
  const { state } = silentPod();
  const holder = {
    ...container("sandbox", { taskId: taskId("web1"), pid: 1 }),
    state: upSince(0),
    network: { address: "172.17.0.2", declared: { tcp: [], udp: [] } },
  };
  const expected = {
    isInit: false,
    ports: [],
    listTargetPorts: () => listTargetPorts(holder, state),
  };
  const network = new WatchedNetwork(holder, expected, systemClock);
  network.update([holder]);
  const readInterval = async (port: number) => {
    const listeners = async () => [{ protocol: "tcp", address: "0.0.0.0", port } as const];
    await network.read({ number: 1, sockets: { fingerprint: async () => "", listeners } });
    return network.intervalMs;
  };
  t.equal(await readInterval(81), 1_000);
  t.equal(await readInterval(80), 3_000);
});

t.test("the kernel refuses only what the proxy has bound for the Service alone", async (t) => {
  const table = indexTable(planRoutes(silentPod().inputs()));
  const settings = await configuration("n1");
  const bound = { isOpen: () => true };
  t.strictSame(planClosedPorts(table, settings, bound), [{ address: "127.0.0.1", port: nodePort }]);
  t.strictSame(planClosedPorts(table, { ...settings, isEverywhere: true }, bound), [
    { port: nodePort },
  ]);
  t.strictSame(
    planClosedPorts(table, settings, { isOpen: () => false }),
    [],
    "another process has it",
  );
  t.strictSame(planClosedPorts(table, { ...settings, httpPort: nodePort }, bound), []);
});
