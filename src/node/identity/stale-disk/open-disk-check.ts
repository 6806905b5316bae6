// Connects the disk check to the daemon's files and network.

import { type Abortable, messageOf } from "../../../lib/index.ts";
import { isDuplicateRunning } from "../../../transport/io/join/duplicate-node.ts";
import type { Libp2pNetwork } from "../../../transport/io/libp2p-network.ts";
import type { LocalContext } from "../../context.ts";
import { isAddressOfThisHost } from "../duplicate-guard.ts";
import { DiskCheck } from "./disk-check.ts";
import { openGenerationFile } from "./generation-file.ts";
import { markStale, staleDiskError } from "./stale-marker.ts";

/** Call this right after the network has started, and while the Raft log is locked. */
export function openDiskCheck(context: LocalContext, network: Libp2pNetwork): DiskCheck {
  const { self, state, identity, paths, clock, random, logger, onFatal } = context;
  const isOriginalRunning = async ({ signal }: Abortable) => {
    const address = state.get().nodes.get(self)?.address;
    // A copy on the original's own host was refused before it opened the log.
    if (address === undefined || isAddressOfThisHost(address)) return false;
    // Behind NAT or a host name, the address may lead back to this daemon.
    const hasReachedSelf = (probe: string) =>
      network.host.getConnections().some(({ remotePeer }) => remotePeer.toString() === probe);
    return await isDuplicateRunning(identity, {
      address,
      where: undefined,
      hasReachedSelf,
      signal,
    });
  };
  const onStale = (evidence: string, notified: Promise<void>) => {
    try {
      markStale(paths.data, evidence);
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "cannot mark the data directory as stale");
    }
    void notified.then(() => onFatal(staleDiskError(paths.data, evidence)));
  };
  const file = openGenerationFile(paths.data);
  return new DiskCheck({
    self,
    network,
    state,
    clock,
    random,
    logger,
    file,
    isOriginalRunning,
    onStale,
  });
}
