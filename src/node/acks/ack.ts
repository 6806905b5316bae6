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

/** A host's CPU and memory usage. A deployment or a traffic peak changes it on all nodes at once. */
export const loadSchema = z.object({
  cpuMillis: z.number().nonnegative(),
  memoryBytes: z.number().nonnegative(),
});

type Load = z.infer<typeof loadSchema>;

export const ackSchema = z.object({
  node: z.string().max(128).transform(nodeId),
  /** Random for each start of the daemon. `sequence` orders the acks of one session. */
  session: index,
  sequence: index,
  /** These replace the report's fields of the same name, and `load` a part of `usage`. */
  fields: z.object({
    routesIndex: index,
    awaited: z.array(z.string().max(64).transform(taskId)).max(maxAwaitedTasks).readonly(),
    logIndex: index,
    digest: z.object({ index, value: index }).exactOptional(),
    load: loadSchema.exactOptional(),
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
export function applyAck(report: NodeReport, ack: Ack): NodeReport {
  const { load, ...fields } = ack.fields;
  const { volumes = [] } = report;
  const listed = new Set(volumes.map(({ name }) => name));
  const missing = (ack.missingStorage ?? [])
    .filter((name) => !listed.has(name))
    .map((name) => ({ name, isThere: false }));
  return {
    ...withLoad(report, load),
    ...fields,
    ...(missing.length > 0 && { volumes: [...volumes, ...missing] }),
  };
}

export function loadOf({ cpuMillis, memoryBytes }: Load): Load {
  return { cpuMillis, memoryBytes };
}

export function withLoad(report: NodeReport, load: Load | undefined): NodeReport {
  return report.usage && load ? { ...report, usage: { ...report.usage, ...load } } : report;
}
