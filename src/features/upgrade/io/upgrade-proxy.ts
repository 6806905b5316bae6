import { whenCell } from "../../../lib/index.ts";
import { oldProxiesMax } from "../../../model/state/old-proxies.ts";
import type { NodeContext } from "../../../node/context.ts";
import { proxyCommand } from "../../../node/start-proxy.ts";
import { proxyRevision } from "../../../proxy/index.ts";
import { ControlConnection } from "../../../proxy/io/control/control-connection.ts";

/**
 * Brings the proxy to this daemon's version by a hot restart. That is deferred while the node has
 * its maximum of old proxies, since making room would cut long-lived connections.
 */
export async function upgradeProxy(
  context: NodeContext,
): Promise<"kept" | "deferred" | "handed_over"> {
  const { mainPath, paths, proxy, settings, signal } = context;
  using control = await ControlConnection.open(paths.proxySocket);
  const { pid, program, revision } = await control.request({ kind: "hello" }, { signal });
  if (program === mainPath && revision === proxyRevision) return "kept";
  const old = await control.request({ kind: "oldProxies" }, { signal });
  if (old.proxies.length >= oldProxiesMax) return "deferred";
  const command = proxyCommand(mainPath, paths.proxySocket, settings.proxyDirectIo);
  try {
    await control.request({ kind: "handOver", command }, { signal });
    await whenCell(proxy.pid, (now) => now !== pid, { signal });
  } finally {
    proxy.endHotRestart();
  }
  return "handed_over";
}
