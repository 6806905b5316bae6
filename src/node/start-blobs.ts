// Starts the node's blob store, with replication and garbage collection.

import { abortOnDispose, selectChanges, startController } from "../lib/index.ts";
import { nodeName, templatesByService } from "../model/state/index.ts";
import { valueSetsInBlobs } from "../model/state/secrets/value-sets.ts";
import { ContentService } from "../transport/blobs/index.ts";
import { openFileBlobStore } from "../transport/blobs/io/file-store.ts";
import type { LocalContext, NodeContext } from "./context.ts";

/** No event reports a deleted file. */
const resyncMs = 30_000;
const retryMaxMs = 60_000;
/** A deployment changes the set of needed blobs in several steps. */
const debounceMs = 2_000;

/** Opens the blob store and keeps it in line with the desired state. */
export async function startBlobs(
  context: LocalContext & Pick<NodeContext, "network" | "raft">,
): Promise<ContentService> {
  const { self, paths, state, network, raft, clock, logger, resources } = context;
  const signal = abortOnDispose(resources);
  const voters = () => raft.status.get().voters;
  const content = new ContentService({
    store: await openFileBlobStore(paths.content),
    network,
    voters,
    nameOf: (node) => nodeName(state.get(), node),
    clock,
    signal,
  });
  // In a two-node cluster only one node votes, and recovery depends on the other.
  const shouldReplicate = () => voters().includes(self) || state.get().nodes.size <= 2;
  const reconcile = async () => {
    const kept = await content.listReferenced({ signal });
    // Without a quorum the state may be stale, so delete nothing.
    await content.sweep((digest) => kept.has(digest) || !raft.status.get().hasQuorum);
    await content.replicate(shouldReplicate() ? [...kept.values()] : [], { signal });
  };
  startController({
    watch: [
      selectChanges(state, (now) => [
        templatesByService(now),
        now.values,
        valueSetsInBlobs(now),
        now.nodes,
      ]),
      selectChanges(raft.status, (status) => [status.voters.includes(self)]),
    ],
    reconcile,
    delayMs: debounceMs,
    resyncMs,
    retryMaxMs,
    failureMessage: "blob replication failed; will retry",
    clock,
    logger: logger.child({ part: "content" }),
    signal,
  });
  return content;
}
