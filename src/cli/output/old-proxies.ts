// Formats the proxies that an upgrade has replaced.

import type { OldProxyView } from "../../api/contract/cluster/upgrade.ts";
import { pluralize } from "../../lib/index.ts";
import { formatAge } from "./table.ts";

export function formatOldProxy(proxy: OldProxyView, nowMs: number): string {
  const { node, replacedAt, connections } = proxy;
  const facts = [`replaced ${formatAge(replacedAt, nowMs)} ago`];
  if (connections !== undefined) facts.push(pluralize(connections, "connection"));
  return `${node}: ${facts.join(", ")}`;
}
