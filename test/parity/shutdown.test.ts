import type { NodeId } from "../../src/lib/index.ts";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { ingress, service } from "../features/alerts/routes.ts";
import { firstServing } from "./operations.ts";
import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

const sinceMs = 1;

function announce({ cluster }: Workload, nodeId: NodeId, phase: "moving" | "stopping"): void {
  cluster.submit({ kind: "announce_shutdown", nodeId, phase, sinceMs });
}

testParity([
  {
    situation: "a shutdown keeps the replicas that a budget requires",
    options: { nodes: ["n1"] },
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.api.apply({
        apiVersion: "policy/v1",
        kind: "PodDisruptionBudget",
        metadata: { name: "web" },
        spec: { minAvailable: 2, selector: { matchLabels: { app: "web" } } },
      });
      await web.deploy({ replicas: 3 });
      web.cluster.join("n2");
      announce(web, firstServing(web).nodeId, "moving");
      return { fewest: web.run(), nodes: web.cluster.perNode(web.key) };
    },
    expected: { fewest: 3, nodes: { n2: 3 } },
    differences: {
      StatefulSet: {
        expected: { fewest: 2, nodes: { n2: 3 } },
        reason: "a pod keeps its name, so it stops before its replacement starts",
        doc: "docs/kubernetes/workloads.md#nodes-and-disruption-budgets",
      },
    },
  },
  {
    situation:
      "a replica with a local volume waits out a shutdown, with no alert until it is overdue",
    run: async (web) => {
      const { cluster } = web;
      const alerts = new AlertHarness(cluster);
      // The alerts are those that n1 sees.
      cluster.drain("n1");
      await web.deploy({
        volume: "data",
        service: { "x-ingress": [{ host: "web.test", port: 80 }] },
      });
      if (web.kind !== "Compose") await web.api.apply(service(), ingress());
      const { id, nodeId } = firstServing(web);
      announce(web, nodeId, "stopping");
      cluster.setMember(nodeId, "left");
      const whileExpected = alerts.record(90);
      cluster.submit({ kind: "end_shutdown", nodeId, sinceMs, cause: "expired" });
      const isReported = alerts.record(5).at(-1)?.includes("node_lost");
      cluster.setMember(nodeId, "alive");
      web.run();
      return { whileExpected, isReported, isSameTask: firstServing(web).id === id };
    },
    expected: { whileExpected: [""], isReported: true, isSameTask: true },
  },
  {
    situation: "a fenced replica with a local volume returns with its cordoned node",
    run: async (web) => {
      const { cluster } = web;
      await web.deploy({
        volume: "data",
        service: { "x-failover": { after: "40s", fence: true } },
      });
      const { nodeId } = firstServing(web);
      cluster.submit({ kind: "cordon_node", nodeId, isCordoned: true });
      announce(web, nodeId, "stopping");
      cluster.setMember(nodeId, "left");
      cluster.run(120_000);
      cluster.setMember(nodeId, "alive");
      cluster.submit({ kind: "end_shutdown", nodeId, sinceMs, cause: "returned" });
      web.run();
      return cluster.serving(web.key).length;
    },
    expected: 1,
  },
]);
