// Warns when the container engine's bridge, masquerade rule or IP forwarding disappears.

import { selectChanges, startController } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { nodeWarning } from "../../../../model/reasons/warning.ts";
import { isInRange } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { Warnings } from "../../../../node/feature.ts";
import { forwardsPackets } from "../../../../node/report/doctor-checks.ts";
import { readKernelRoutes } from "../../../../proxy/discovery/io/local-range.ts";
import { isMasqueradeMissing } from "./masquerade.ts";

const checkEveryMs = 60_000;

/**
 * Network setup that the engine creates at startup and never repairs, with the effect of losing it.
 */
const parts = [
  ["bridge", "is missing or down: its containers are unreachable"],
  ["IP forwarding", "was disabled: its containers cannot reach other hosts"],
  [
    "masquerade rule",
    "is missing, as after a firewall flush: its containers cannot reach hosts outside the cluster",
  ],
] as const;

type Part = (typeof parts)[number][0];

/**
 * Warns only about parts that were seen before. One that never existed may be disabled on purpose.
 */
export function watchEngineNetwork(
  {
    self,
    observations,
    clock,
    logger,
    resources,
  }: Pick<NodeContext, "self" | "observations" | "clock" | "logger" | "resources">,
  inspect = inspectHost,
): Warnings {
  const seen = new Set<Part>();
  let warnings: ReturnType<Warnings> = [];
  const addresses = () =>
    observations
      .get()
      .reports.get(self)
      ?.tasks.flatMap(({ network }) => network?.address ?? []) ?? [];
  const reconcile = async () => {
    // The fault may have killed the tasks, so keep checking while there is a warning.
    if (addresses().length === 0 && warnings.length === 0) return;
    const present = await inspect(addresses());
    for (const [part] of parts) if (present[part]) seen.add(part);
    warnings = parts
      .filter(([part]) => seen.has(part) && !present[part])
      .map(([part, problem]) =>
        nodeWarning(
          "engine_network_broken",
          (node = "this node") => `the engine's ${part} on ${node} ${problem}`,
          {
            remedy: "Restart the container engine there.",
          },
        ),
      );
  };
  resources.use(
    startController({
      watch: [selectChanges(observations, () => [addresses().length > 0])],
      reconcile,
      resyncMs: checkEveryMs,
      retryMaxMs: checkEveryMs,
      failureMessage: "cannot check the engine network",
      clock,
      logger,
    }),
  );
  return () => warnings;
}

async function inspectHost(containers: readonly string[]): Promise<Record<Part, boolean>> {
  const routes = readKernelRoutes().filter(({ isDirect }) => isDirect);
  return {
    bridge: containers.every((address) => routes.some((route) => isInRange(route, address))),
    "IP forwarding": (await forwardsPackets()) !== false,
    "masquerade rule": !(await isMasqueradeMissing(runTool)),
  };
}
