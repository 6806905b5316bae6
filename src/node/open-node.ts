import { Cell, nodeId } from "../lib/index.ts";
import { systemClock as clock, systemRandom as random } from "../lib/io/system.ts";
import { ClusterStore } from "../model/state/index.ts";
import { loadCredentials } from "../transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../transport/io/pki/identity.ts";
import type { DaemonOptions, LocalContext } from "./context.ts";
import { openExpiryClock } from "./expiry-clock.ts";
import { assertNoDuplicate } from "./identity/duplicate-guard.ts";
import { enterCluster } from "./identity/enter-cluster.ts";
import { finishRejoin } from "./identity/rejoin.ts";
import { assertNotRemoved } from "./identity/removal.ts";
import { ensureSecureDirectory } from "./identity/secure-directory.ts";
import { assertNotStale } from "./identity/stale-disk/stale-marker.ts";
import { watchMembers } from "./members.ts";
import { resolveNodePaths } from "./paths.ts";
import { SettingsError } from "./settings.ts";
import { followSharedSettings } from "./shared-settings.ts";
import { HostShutdown } from "./shutdown/host-shutdown.ts";

/** Loads the node's identity and credentials from disk. A new node creates or joins a cluster. */
export async function openNode(
  options: DaemonOptions,
  resources: AsyncDisposableStack,
): Promise<LocalContext> {
  const { settings, logger, signal } = options;
  const paths = resolveNodePaths(settings.dataDirectory);
  await finishRejoin(paths.data);
  assertNotRemoved(paths.data);
  for (const directory of new Set([paths.data, paths.run])) {
    const problem = ensureSecureDirectory(directory);
    if (problem === undefined) continue;
    // Only warn for an existing member: the cluster needs it, even with an insecure directory.
    if (loadCredentials(paths.data) === undefined) throw new SettingsError("usage", problem);
    logger.warn({ directory }, problem);
  }
  const identity = await loadOrCreateIdentity(paths.data);
  await assertNoDuplicate(paths.data, { identity, signal });
  assertNotStale(paths.data);
  const membership = await enterCluster({ settings, identity, clock, random, logger, signal });
  const { credentials } = membership;
  logger.info(
    { clusterId: credentials.clusterId, how: membership.kind },
    "cluster membership established",
  );
  const store = new ClusterStore();
  const seeds = credentials.seeds.map((seed) => nodeId(seed.nodeId));
  return {
    ...options,
    self: identity.nodeId,
    paths,
    identity,
    membership,
    credentials,
    sharedSettings: followSharedSettings({
      settings,
      state: store.state,
      path: paths.clusterSettings,
      clusterId: credentials.clusterId,
      logger,
      resources,
    }),
    store,
    state: store.state,
    members: watchMembers({ self: identity.nodeId, seeds, state: store.state }),
    removedBy: new Cell<string | undefined>(undefined),
    hasStarted: new Cell(false),
    isForwardingBlocked: new Cell(false),
    shutdown: new HostShutdown(),
    clock,
    expiryClock: await openExpiryClock({ paths, clock, logger: options.logger, resources }),
    random,
    resources,
  };
}
