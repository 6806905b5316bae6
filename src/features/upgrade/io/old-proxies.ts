// Reports this node's old proxies to the cluster, and lists or closes them on request.

import { z } from "zod";
import { oldProxyDetailSchema } from "../../../api/contract/cluster/upgrade.ts";
import { oldProxyView } from "../../../api/views/old-proxies.ts";
import { type Abortable, type Cell, startController } from "../../../lib/index.ts";
import { nodeName, sameValue } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { UpgradeReportFields } from "../../../node/report/report-loop.ts";
import { serveUnary, unaryProtocol } from "../../../transport/index.ts";

const oldProxiesProtocol = unaryProtocol({
  id: "/skein/old-proxies/1",
  request: z.object({ action: z.enum(["list", "close"]) }),
  response: z.array(oldProxyDetailSchema),
});

/** The interval between polls of the proxy, while it has old ones. */
export const oldProxyPollMs = 2_000;

/** Keeps `report.oldProxies` current. Returns the function that sends a request to any node. */
export function serveOldProxies(context: NodeContext, report: Cell<UpgradeReportFields>) {
  const { proxy, network, state, self, clock, logger, signal } = context;

  async function refresh(options: Abortable) {
    const proxies = await proxy.listOldProxies(options);
    const reported = proxies.map(({ services: _services, ...fields }) => fields);
    const { oldProxies: last = [], ...others } = report.get();
    if (!sameValue(reported, last))
      report.set(reported.length === 0 ? others : { ...others, oldProxies: reported });
    return proxies;
  }

  const controller = startController({
    // Only a change of the proxy adds an old one.
    watch: [proxy.pid],
    reconcile: async (options) => {
      if ((await refresh(options)).length > 0) controller.wakeAfter(oldProxyPollMs);
    },
    retryMaxMs: 5 * oldProxyPollMs,
    failureMessage: "failed to list the old proxies, will retry",
    failureLevel: "debug",
    clock,
    logger,
    signal,
  });

  return serveUnary({ network, clock }, oldProxiesProtocol, async ({ action }) => {
    const proxies = await refresh({ signal });
    if (action === "close" && proxies.length > 0) {
      await proxy.closeOldProxies({ signal });
      await refresh({ signal });
    }
    const node = nodeName(state.get(), self);
    return proxies.map((old) => ({
      ...oldProxyView(node, old),
      services: (old.services ?? []).toSorted(),
    }));
  });
}
