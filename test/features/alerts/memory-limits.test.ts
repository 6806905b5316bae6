import t from "tap";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "./alert-harness.ts";

const limited = template({ limits: { memoryBytes: 2 ** 24 } });

for (const [name, lacking, spec, nodes, alerts] of [
  ["is avoided for a limit", ["n1"], limited, "n2 n2", []],
  ["takes tasks without a limit", ["n1"], template(), "n1 n2", []],
  ["runs them if no other can, with an alert", ["n1", "n2"], limited, "n1 n2", ["setting_ignored"]],
] as const) {
  t.test(`a node without the memory controller ${name}`, async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    for (const node of lacking) cluster.withoutMemoryLimits.add(node);
    cluster.put({ mode: { kind: "replicated", replicas: 2 }, template: spec });
    cluster.run(10_000);
    const placed = cluster.running().map(({ nodeId }) => nodeId);
    t.equal(placed.sort().join(" "), nodes);
    const raised = new AlertHarness(cluster).alerts().map(({ reason }) => reason);
    t.strictSame(raised, alerts);
  });
}
