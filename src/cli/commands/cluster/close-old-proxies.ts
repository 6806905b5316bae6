// Implements `skein node close-old-proxies`.

import type { OldProxyDetail } from "../../../api/contract/cluster/upgrade.ts";
import { formatOldProxy } from "../../output/old-proxies.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { type Session, show } from "../../session/session.ts";

type Options = YesFlag & { readonly dryRun?: boolean };

/** Takes one node only, so that the members of a clustered service do not all reconnect at once. */
export async function closeOldProxies(
  session: Session,
  node: string,
  { yes, dryRun = false }: Options,
): Promise<void> {
  const request = { params: { node }, signal: session.signal };
  let proxies = await session.client.call("listOldProxies", request);
  const isClosing = !dryRun && proxies.length > 0;
  if (isClosing) {
    const preview = formatProxies(proxies, session.now());
    await confirm(session, { yes, preview, question: "Reset these connections?" });
    proxies = await session.client.call("closeOldProxies", request);
  }
  show(session, { isDryRun: dryRun, oldProxies: proxies }, () => {
    if (proxies.length === 0) return `${node} has no old proxy\n`;
    return `${isClosing ? "Closed" : "It would close"}:\n${formatProxies(proxies, session.now())}`;
  });
}

function formatProxies(proxies: readonly OldProxyDetail[], nowMs: number): string {
  const lines = proxies.map((proxy) => {
    const services = proxy.services.length === 0 ? "" : ` (${proxy.services.join(", ")})`;
    return `  ${formatOldProxy(proxy, nowMs)}${services}\n`;
  });
  return lines.join("");
}
