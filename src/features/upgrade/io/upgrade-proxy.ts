import { once } from "node:events";
import { whenCell } from "../../../lib/index.ts";
import { listListeningSockets } from "../../../lib/io/inherited-sockets.ts";
import { spawnDetached } from "../../../lib/io/spawn-detached.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { oldProxiesMax } from "../../../model/state/old-proxies.ts";
import type { NodeContext } from "../../../node/context.ts";
import { proxyCommand } from "../../../node/start-proxy.ts";
import { proxyRevision } from "../../../proxy/index.ts";
import { ControlConnection } from "../../../proxy/io/control/control-connection.ts";
import { ignoreRefused } from "../../../proxy/io/control/proxy-sessions.ts";
import { delayNewConnections, stopBetweenRequests } from "./stop-old-proxy.ts";

const pollMs = 20;
const loadTimeoutMs = 10_000;

/**
 * Brings the proxy to this daemon's version, and returns how. A proxy without hot restart is
 * restarted only during an upgrade, because that cuts long-lived connections. For the same reason,
 * the change is deferred while the node has its maximum of old proxies.
 */
export async function upgradeProxy(
  context: NodeContext,
): Promise<"kept" | "deferred" | "handed_over" | "restarted"> {
  const { mainPath, paths, proxy, settings, signal } = context;
  using control = await ControlConnection.open(paths.proxySocket);
  const { pid, program, revision } = await control.request({ kind: "hello" }, { signal });
  if (program === mainPath && revision === proxyRevision) return "kept";
  const command = proxyCommand(mainPath, paths.proxySocket, settings.proxyDirectIo);
  const waitUntilReplaced = () => whenCell(proxy.pid, (now) => now !== pid, { signal });
  if (program !== undefined) {
    const old = await control.request({ kind: "oldProxies" }, { signal }).catch(ignoreRefused);
    if (old !== undefined && old.proxies.length >= oldProxiesMax) return "deferred";
    try {
      await control.request({ kind: "handOver", command }, { signal });
      await waitUntilReplaced();
    } finally {
      proxy.endHotRestart();
    }
    return "handed_over";
  }
  if (context.verification === undefined) return "kept";
  await checkProxyLoads(command, context);
  await using _delay = await delayNewConnections(await listListeningSockets(pid), context);
  await stopBetweenRequests(pid, context);
  await waitUntilReplaced();
  await waitUntilServing(context);
  return "restarted";
}

/**
 * Checks that the new proxy loads. It sends a message once it has, and then waits for its ports.
 */
async function checkProxyLoads(command: readonly string[], { paths }: NodeContext): Promise<void> {
  const child = await spawnDetached(command, paths.proxyLog);
  const signal = timeoutSignal(loadTimeoutMs);
  const hasLoaded = await Promise.race([
    once(child, "message", { signal }).then(() => true),
    once(child, "exit").then(() => false),
  ]).catch(() => false);
  child.kill("SIGKILL");
  if (!hasLoaded) throw new Error("it does not start");
}

async function waitUntilServing({ paths, clock, signal }: NodeContext): Promise<void> {
  using control = await ControlConnection.open(paths.proxySocket);
  while ((await control.request({ kind: "hello" }, { signal })).tableVersion === 0) {
    await clock.sleep(pollMs, { signal });
  }
  // The proxy responds once the rules for service connections are installed.
  await control.request({ kind: "names" }, { signal });
}
