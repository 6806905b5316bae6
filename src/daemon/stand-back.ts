// Stops what outlives a daemon, after that daemon has found its disk to be stale.

import { chooseRuntime } from "../agent/runtime/io/choose-runtime.ts";
import { Keepalived } from "../features/public-address/io/keepalived.ts";
import { type Abortable, type Logger, messageOf } from "../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../lib/io/system.ts";
import { findOriginal } from "../node/identity/duplicate-guard.ts";
import { resolveNodePaths } from "../node/paths.ts";
import type { Settings } from "../node/settings.ts";
import { stopProxyAt } from "../proxy/io/control/proxy-client.ts";
import { loadCredentials } from "../transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../transport/io/pki/identity.ts";

const stepTimeoutMs = 60_000;
/** Used for all tasks: the daemon that knew their grace periods has stopped. */
const graceMs = 10_000;

/**
 * Releases the floating address, and stops the proxy and the containers. Containers run if the node
 * started without a peer to ask, or if only its data directory was restored. Deletes nothing, and
 * never rejects.
 */
export async function standBack(settings: Settings, logger: Logger): Promise<void> {
  const paths = resolveNodePaths(settings.dataDirectory);
  const attempt = async (what: string, stop: (options: Abortable) => Promise<unknown>) => {
    try {
      await stop({ signal: timeoutSignal(stepTimeoutMs) });
    } catch (error) {
      logger.error({ error: messageOf(error) }, `cannot stop ${what}; reboot this host`);
    }
  };
  await attempt("keepalived", (options) => new Keepalived(paths).stop(options));
  await attempt("the proxy", () => stopProxyAt(paths.proxySocket));
  await attempt("the containers", (options) => stopContainers(settings, logger, options));
}

async function stopContainers(settings: Settings, logger: Logger, { signal }: Abortable) {
  const paths = resolveNodePaths(settings.dataDirectory);
  const identity = await loadOrCreateIdentity(paths.data);
  // On the original's host, the containers with this node's id are the original's.
  if ((await findOriginal(paths.data, { identity, signal })) === "this_host") return;
  const clusterId = loadCredentials(paths.data)?.clusterId ?? "";
  const owner = { nodeId: identity.nodeId, clusterId, dataDir: paths.containers };
  const chosen = await chooseRuntime(settings.runtime, { ...owner, logger, clock, signal });
  await using runtime = chosen.runtime;
  const containers = await runtime.list({ signal });
  await Promise.all(containers.map(({ id }) => runtime.stop(id, { graceMs, signal })));
}
