// Builds the API views of the proxies that an upgrade has replaced.

import { formatIsoTime } from "../../lib/format-time.ts";
import { compareText, memberStatus } from "../../model/state/index.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import type { OldProxyReport } from "../../model/state/old-proxies.ts";
import type { OldProxyView } from "../contract/cluster/upgrade.ts";
import type { ClusterFacts } from "./service-views.ts";

export function oldProxyView(node: string, proxy: OldProxyReport): OldProxyView {
  const { pid, replacedAtMs, connections } = proxy;
  return {
    node,
    pid,
    replacedAt: formatIsoTime(replacedAtMs),
    ...(connections !== undefined && { connections }),
  };
}

/** Leaves out the nodes that are down, since their last report says nothing about the present. */
export function oldProxiesField({ state, observations }: ClusterFacts): {
  oldProxies?: OldProxyView[];
} {
  const oldProxies: OldProxyView[] = [];
  for (const { id, name } of state.nodes.values()) {
    if (isDownStatus(memberStatus(observations, id))) continue;
    for (const proxy of observations.reports.get(id)?.oldProxies ?? [])
      oldProxies.push(oldProxyView(name, proxy));
  }
  oldProxies.sort((a, b) => compareText(a.node, b.node));
  return oldProxies.length === 0 ? {} : { oldProxies };
}
