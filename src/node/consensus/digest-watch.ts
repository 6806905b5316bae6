import { withQuietChanges } from "../../lib/cell.ts";
import type { NodeId } from "../../lib/index.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { type ClusterStore, nodeName } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";

/**
 * Detects state divergence by comparing this node's digests of the replicated state with those of
 * other nodes. All apply the same entries, so a mismatch means a software or hardware fault. It is
 * logged and raised as a warning, since nothing else would reveal it in time.
 *
 * The leader gets every digest in an ack. A node that finds a mismatch gossips its own digest, so
 * the other side finds it too, and then all nodes do.
 */
export function watchDigests({
  self,
  store,
  observations,
  logger,
}: Pick<NodeContext, "self" | "observations" | "logger"> & {
  readonly store: Pick<ClusterStore, "state" | "digest" | "digestAt">;
}): Disposable & { warnings(): readonly NodeWarning[]; hasDiverged(): boolean } {
  const differing = new Map<NodeId, number>();
  const nameOf = (node: NodeId) => nodeName(store.state.get(), node);

  let { reports } = observations.get();

  function compare(nodes: Iterable<NodeId>): void {
    for (const node of nodes) {
      if (!reports.has(node)) differing.delete(node);
      const digest = reports.get(node)?.digest;
      const local = digest && store.digestAt(digest.index);
      if (node === self || digest === undefined || local === undefined) continue;
      if (local === digest.value) differing.delete(node);
      else if (differing.get(node) !== digest.index) {
        differing.set(node, digest.index);
        const fields = { node: nameOf(self), other: nameOf(node), index: digest.index };
        logger.error(
          fields,
          "replicated state differs between nodes; see `skein status` for the fix",
        );
      }
    }
  }

  let compared = store.digest;
  // A digest from ahead of this node's log is compared once the log catches up.
  const compareIfChanged = () => {
    if (store.digest === compared) return;
    compared = store.digest;
    compare(reports.keys());
  };
  const compareChangedReports = () => {
    const before = reports;
    reports = observations.get().reports;
    compare(diffMaps(before, reports).map(({ key }) => key));
  };
  compare(reports.keys());
  const stops = [
    observations.subscribe(compareChangedReports),
    withQuietChanges(store.state).subscribe(compareIfChanged),
  ];
  return {
    hasDiverged: () => differing.size > 0,
    warnings: () =>
      [...differing].map(([node, index]) =>
        nodeWarning(
          "state_diverged",
          `The replicated state at index ${index} differs between ${nameOf(self)} and ${nameOf(node)}`,
          {
            remedy:
              "Run `skein --context local status` on other nodes to see which of the two has diverged, then remove that node and join it again.",
          },
        ),
      ),
    [Symbol.dispose]: () => {
      for (const stop of stops) stop();
    },
  };
}
