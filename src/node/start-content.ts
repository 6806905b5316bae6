import { abortOnDispose, messageOf, runReconcileLoop, Wakeup } from "../lib/index.ts";
import { Content } from "../transport/blobs/index.ts";
import { openFileStore } from "../transport/blobs/io/file-store.ts";
import type { LocalContext, NodeContext } from "./context.ts";

const resyncMs = 600_000;
const retryMaxMs = 60_000;
/** A roll-out changes the agreed state many times a second, and seldom what it needs. */
const gatherMs = 2_000;

/** Opens this machine's pieces, and keeps them as the agreed state needs them. */
export async function startContent(
  context: LocalContext & Pick<NodeContext, "network" | "raft">,
): Promise<Content> {
  const { self, paths, state, network, raft, clock, logger, resources } = context;
  const signal = abortOnDispose(resources);
  const voters = () => raft.status.get().voters;
  const content = new Content({
    store: await openFileStore(paths.content),
    network,
    voters,
    nameOf: (node) => state.get().nodes.get(node)?.name ?? node,
    clock,
    signal,
  });
  // Of two machines only one votes, and the other is the one that a recovery goes on with.
  const isKeeper = () => voters().includes(self) || state.get().nodes.size <= 2;
  let wasKeeper = false;
  const wakeup = new Wakeup();
  resources.defer(state.subscribe(() => wakeup.wake()));
  resources.defer(raft.status.subscribe(() => isKeeper() !== wasKeeper && wakeup.wake()));
  const reconcile = async () => {
    await clock.sleep(gatherMs, { signal });
    wasKeeper = isKeeper();
    const kept = await content.kept({ signal });
    // Who is cut off does not know what is needed.
    await content.sweep((digest) => kept.has(digest) || !raft.status.get().hasQuorum);
    if (wasKeeper) await content.fetchAll(kept.values(), { signal });
  };
  const onError = (error: unknown, retryInMs: number) =>
    logger.warn({ part: "content", reason: messageOf(error), retryInMs }, "files are missing");
  void runReconcileLoop(wakeup, { reconcile, onError, clock, resyncMs, retryMaxMs }, signal);
  return content;
}
