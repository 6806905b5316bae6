// Formats the proxies that an upgrade has replaced.

import type { OldProxyView } from "../../api/contract/cluster/upgrade.ts";
import { pluralize } from "../../lib/index.ts";
import { formatDurationCompact } from "../../lib/units.ts";
import { formatAge } from "./table.ts";

export function formatOldProxy(proxy: OldProxyView, nowMs: number): string {
  const { node, replacedAt, connections, closesAt } = proxy;
  const facts = [`replaced ${formatAge(replacedAt, nowMs)} ago`];
  if (connections !== undefined) facts.push(pluralize(connections, "connection"));
  if (closesAt !== undefined) {
    const leftMs = Math.max(0, Date.parse(closesAt) - nowMs);
    facts.push(`closes its connections in ${formatDurationCompact(leftMs)}`);
  }
  return `${node}: ${facts.join(", ")}`;
}
