import type { DemoNode } from "../../scripts/demo/cluster.ts";
import { until } from "../until.ts";

/** Starts a daemon that waits at the start barrier. `started` resolves once it has passed. */
export async function startWaiting(node: DemoNode, explanation: RegExp) {
  const started = node.start(undefined);
  // A failed start must end the wait too.
  await until(`${node.name} explains its wait`, async () => {
    const status = await Promise.race([node.skein("status"), started]);
    if (status === undefined) throw new Error(`${node.name} has started without waiting`);
    return explanation.test(status.stderr);
  });
  return { started };
}
