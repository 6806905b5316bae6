import type { DemoNode } from "../../scripts/demo/cluster.ts";
import { until } from "../until.ts";

/** Starts a daemon that waits at the start barrier. `started` resolves once it has passed. */
export async function startWaiting(node: DemoNode, explanation: RegExp) {
  const started = node.start(undefined);
  await until(`${node.name} explains its wait`, async () =>
    explanation.test((await node.skein("status")).stderr),
  );
  return { started };
}
