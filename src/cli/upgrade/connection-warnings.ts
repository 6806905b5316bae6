// Says before a change of version which connections it will close, and checks that every node has
// room for another old proxy.

import type { NodeView, StatusView } from "../../api/contract/index.ts";
import { keepsConnections } from "../../features/upgrade/index.ts";
import { listAffectedServices, type Workloads } from "../../features/upgrade/lost-connections.ts";
import { messageOf } from "../../lib/index.ts";
import { oldProxiesMax } from "../../model/state/old-proxies.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

type WarningSession = Pick<Session, "client" | "note" | "signal">;

/** A node's change from one version to another. */
export type NodeChange = { readonly name: string; readonly from: string; readonly to: string };

/**
 * Refuses an upgrade that would leave a node no room to go back, which needs another old proxy. With
 * `mayDefer`, as for a rollback or a package manager, it only warns that the daemon keeps its proxy.
 */
export function checkOldProxyLimit(
  { note }: Pick<Session, "note">,
  { oldProxies = [] }: Pick<StatusView, "oldProxies">,
  { changes, mayDefer }: { readonly changes: readonly NodeChange[]; readonly mayDefer: boolean },
): void {
  const limit = mayDefer ? oldProxiesMax : oldProxiesMax - 1;
  const full = changes
    .map(({ name }) => name)
    .filter((name) => oldProxies.filter(({ node }) => node === name).length >= limit);
  if (full.length === 0) return;
  const cause = `${limit} old proxies from earlier upgrades still serve connections on ${full.join(", ")}`;
  const remedy = `Restart the services that use them, or reset their connections, one node at a time: skein node close-old-proxies ${full[0]}`;
  if (!mayDefer)
    throw new CliError("conflict", `Cannot upgrade: ${cause}. Nothing was changed.\n${remedy}`);
  note(`warning: ${cause}, so the current proxy stays there until one ends. ${remedy}\n`);
}

/** Names the services that lose connections. A failure only warns: the upgrade may be its remedy. */
export async function warnOfLostConnections(
  session: WarningSession,
  changes: readonly NodeChange[],
): Promise<void> {
  if (changes.length === 0) return;
  const closing = changes
    .filter(({ from, to }) => !keepsConnections(from) || !keepsConnections(to))
    .map(({ name }) => name);
  if (closing.length > 0)
    session.note(
      `warning: releases before 0.5 cannot keep connections through a change of version. Those that are open through ${closing.join(", ")} close ten minutes after that node's turn, also those of clients on published ports\n`,
    );
  try {
    const { client, signal } = session;
    const nodes = await client.call("listNodes", { signal });
    const outboundOnly = await listOutboundOnly(session, nodes);
    if (closing.length === 0 && outboundOnly.size === 0) return;
    const workloads = {
      services: await client.call("listServices", { query: {}, signal }),
      tasks: await client.call("listTasks", { query: {}, signal }),
    };
    warnOfClosingProxies(session, workloads, nodes, new Set(closing));
    warnOfRelays(session, workloads, outboundOnly, new Set(changes.map(({ name }) => name)));
  } catch (error) {
    session.signal.throwIfAborted();
    session.note(`warning: cannot tell which services may lose connections: ${messageOf(error)}\n`);
  }
}

function warnOfClosingProxies(
  { note }: WarningSession,
  workloads: Workloads,
  nodes: readonly NodeView[],
  closing: ReadonlySet<string>,
): void {
  // The kernel connects the containers of one node, but processes go through the proxy.
  const proxiedLocally = new Set(
    nodes.filter(({ runtime }) => runtime.startsWith("process")).map(({ name }) => name),
  );
  const services = listAffectedServices(workloads, (from, to) => {
    const isProxied = from !== to || proxiedLocally.has(from);
    return isProxied && (closing.has(from) || closing.has(to));
  });
  if (services.length === 0) return;
  note(
    `warning: these services will lose the connections that they hold to each other: ${services.join(", ")}\n` +
      "A service that forms its own cluster may split. To prevent that, restart its members one at a time within those ten minutes\n",
  );
}

/** The daemons relay the connections to an outbound-only node, and an upgrade restarts them. */
function warnOfRelays(
  { note }: WarningSession,
  workloads: Workloads,
  outboundOnly: ReadonlySet<string>,
  restarting: ReadonlySet<string>,
): void {
  const services = listAffectedServices(workloads, (from, to) => {
    const isRelayed = from !== to && outboundOnly.has(to);
    return isRelayed && (restarting.has(from) || restarting.has(to));
  });
  if (services.length === 0) return;
  note(
    `warning: the daemons relay connections to the outbound-only ${[...outboundOnly].join(", ")}, and close them when they restart. This may affect: ${services.join(", ")}\n`,
  );
}

async function listOutboundOnly(
  { client, signal }: WarningSession,
  nodes: readonly NodeView[],
): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  for (const { name } of nodes) {
    const node = await client.call("getNode", { params: { node: name }, signal });
    if (node.isDialOutOnly) names.add(name);
  }
  return names;
}
