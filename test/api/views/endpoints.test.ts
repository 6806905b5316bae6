import t from "tap";
import { type ClusterFacts, serviceViews } from "../../../src/api/views/service-views.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { type Member, type NodeReport, noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec } from "../../builders.ts";

const host = "shop.example.com";
const spec = serviceSpec({
  ingress: [
    { host, path: "/", port: 80 },
    { host, path: "/api", port: 80 },
  ],
});

/** Returns the service's endpoints when nodes n1, n2 … use these HTTP ports. */
function endpointsWith(
  ports: readonly number[],
  statuses: readonly Member["status"][] = [],
): readonly string[] | undefined {
  const names = ports.map((_, i) => `n${i + 1}`);
  const facts: ClusterFacts = {
    self: nodeId("n1"),
    version: "1",
    state: applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }], clusterOf(...names)),
    observations: {
      ...noObservations,
      members: new Map(
        names.map((name, i) => [nodeId(name), { status: statuses[i] ?? "alive", sinceMs: 0 }]),
      ),
      reports: new Map(
        ports.map((httpPort, i) => [
          nodeId(`n${i + 1}`),
          { httpPort, tasks: [] } as unknown as NodeReport,
        ]),
      ),
    },
    log: { leader: undefined, voters: [], learners: [] } as never,
    pending: new Map(),
  };
  return serviceViews(facts)[0]?.endpoints;
}

t.test("an ingress endpoint includes the nodes' HTTP port", async (t) => {
  t.strictSame(endpointsWith([80, 80]), [`http://${host}`, `http://${host}/api`]);
  t.strictSame(endpointsWith([8080]), [`http://${host}:8080`, `http://${host}:8080/api`]);
  const both = [`http://${host}`, `http://${host}/api`];
  const withPort = [`http://${host}:8080`, `http://${host}:8080/api`];
  const found = endpointsWith([8080, 80])?.toSorted();
  t.strictSame(found, [...both, ...withPort].toSorted(), "each once");
  t.strictSame(endpointsWith([8080, 81], ["alive", "failed"]), withPort);
  t.strictSame(endpointsWith([]), both, "the default port before any node has reported");
});
