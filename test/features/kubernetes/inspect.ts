// Runs the leader's inspection and alert detectors on a harness.

import type { AlertReason } from "../../../src/features/alerts/alert.ts";
import { toLeaderInputs } from "../../../src/features/alerts/context.ts";
import { AlertEvaluator } from "../../../src/features/alerts/evaluator.ts";
import { createBackend } from "../../../src/features/kubernetes/io/create-api.ts";
import { Inspector } from "../../../src/features/kubernetes/support/inspector.ts";
import type { KubeHarness } from "./harness.ts";

/** Inspects all objects, as a new leader does. */
export async function inspectObjects(kube: KubeHarness): Promise<void> {
  kube.sync();
  await new Inspector(createBackend(kube.deps), kube.resources).inspectChanges(kube.deps);
}

/** The causes of the alerts that are open once their delay has passed, by object. */
export function causesOf(kube: KubeHarness, reason: AlertReason): Record<string, string> {
  kube.sync();
  const evaluator = new AlertEvaluator();
  const evaluateAt = (nowMs: number) =>
    evaluator.evaluate(toLeaderInputs({ ...kube.deps.facts(), nowMs }, 0)).alerts;
  evaluateAt(kube.cluster.now);
  const alerts = evaluateAt(kube.cluster.now + 30_000).filter((alert) => alert.reason === reason);
  return Object.fromEntries(alerts.map(({ object, cause }) => [object, cause]));
}
