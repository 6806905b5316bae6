import t from "tap";
import { measureShortage } from "../../../src/features/capacity/node-hook/shortage.ts";
import { planMoves, toMoveCommand } from "../../../src/features/capacity/rebalance/plan-moves.ts";
import { taskId } from "../../../src/lib/index.ts";
import type { KubeHarness } from "../kubernetes/harness.ts";
import { settle, startWith, web, withImage } from "../kubernetes/scheduling/pods.ts";

const inputOf = ({ cluster: { state, observations, now } }: KubeHarness) => ({
  state,
  observations,
  now,
});

t.test(
  "a rebalance moves a Deployment's pod only if its disruption budget allows it",
  async (t) => {
    const budget = (minAvailable: number) => ({
      apiVersion: "policy/v1",
      kind: "PodDisruptionBudget",
      metadata: { name: "web" },
      spec: { minAvailable, selector: {} },
    });
    await using api = await startWith(withImage("Deployment", "web:1", { replicas: 4 }), budget(4));
    api.cluster.join("n4");
    t.strictSame(planMoves(inputOf(api)).next().value, {
      skipped: { service: web, reason: "has no disruption budget left" },
    });
    await settle(api, budget(3));
    for (const { move } of planMoves(inputOf(api)))
      if (move) api.cluster.submit(toMoveCommand(inputOf(api), move, taskId("moved")));
    api.run();
    t.strictSame(api.cluster.perNode(web), { n1: 1, n2: 1, n3: 1, n4: 1 });
  },
);

t.test("a pod that anti-affinity keeps off all nodes counts as a shortage", async (t) => {
  const terms = [{ labelSelector: {}, topologyKey: "kubernetes.io/hostname" }];
  const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } };
  await using api = await startWith(
    withImage("Deployment", "web:1", { replicas: 4 }, { affinity }),
  );
  t.equal(measureShortage(inputOf(api), api.cluster.lastPlan.explanations)?.tasks, 1);
});
