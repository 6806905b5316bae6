// An ack tells the leader how far a node has acted on the Raft log. It holds the report fields that
// a log entry changes on every node: gossiping those would cost nodes² messages per entry.

import { z } from "zod";
import { type Abortable, nodeId, taskId } from "../../lib/index.ts";
import {
  acksMinVersion,
  type ClusterState,
  clusterVersionOf,
  maxAwaitedTasks,
  maxProbes,
  type NodeReport,
} from "../../model/state/index.ts";
import { maxProbeNameLength } from "../../model/state/volumes/probed-storage.ts";

const index = z.int().nonnegative();

export const ackSchema = z.object({
  node: z.string().max(128).transform(nodeId),
  /** Random for each start of the daemon. `sequence` orders the acks of one session. */
  session: index,
  sequence: index,
  /** These replace the report's fields of the same name. */
  fields: z.object({
    routesIndex: index,
    awaited: z.array(z.string().max(64).transform(taskId)).max(maxAwaitedTasks).readonly(),
    logIndex: index,
    digest: z.object({ index, value: index }).exactOptional(),
  }),
  /** The probed volumes and paths that the node lacks. Omitted if the leader has this list. */
  missingStorage: z.array(z.string().max(maxProbeNameLength)).max(maxProbes).exactOptional(),
});

export type Ack = Readonly<z.infer<typeof ackSchema>>;

/** The term of the leader that has accepted some acks. */
export type Accepted = { readonly term: number };

/** Resolves once the leader has the acks. Relays keep nothing, so the sender repeats a failure. */
export type DeliverAcks = (acks: readonly Ack[], options: Abortable) => Promise<Accepted>;

/** Until this is true, some nodes may run release 0.2, which reads only gossiped reports. */
export function usesAcks(state: ClusterState): boolean {
  return clusterVersionOf(state) >= acksMinVersion;
}

/** Completes a gossiped report. Storage that it lists as present is never taken for missing. */
export function applyAck(report: NodeReport, { fields, missingStorage = [] }: Ack): NodeReport {
  const { volumes = [] } = report;
  const listed = new Set(volumes.map(({ name }) => name));
  const missing = missingStorage
    .filter((name) => !listed.has(name))
    .map((name) => ({ name, isThere: false }));
  return { ...report, ...fields, ...(missing.length > 0 && { volumes: [...volumes, ...missing] }) };
}
