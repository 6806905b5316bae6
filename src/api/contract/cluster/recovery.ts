// API contract for recovering from a lost quorum.

import { z } from "zod";
import { committedSchema } from "../common/changes.ts";
import type { RouteContracts } from "../route-contract.ts";
import { abandonedStorageSchema, neededVolumeSchema } from "./nodes.ts";

/** The state of a cluster that has lost its quorum. */
export const recoveryViewSchema = z.object({
  clusterId: z.string(),
  /** The highest index that the responding node knows to be committed. */
  commitIndex: z.number(),
  nodes: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      isSelf: z.boolean(),
      isVoter: z.boolean(),
      /** The last entry of its Raft log. Null if the node is unreachable. */
      position: z.object({ index: z.number(), term: z.number() }).nullable(),
    }),
  ),
  /** Volumes that would be lost with the unreachable nodes, as far as this node knows. */
  volumes: z.array(neededVolumeSchema).readonly().default([]),
  storage: abandonedStorageSchema,
  /** Whether the responding node has the cluster key. */
  hasClusterKey: z.boolean().optional(),
  /** Why the responding node cannot recover the cluster. Null if it can. */
  refusal: z.string().nullable(),
});

export type RecoveryView = z.infer<typeof recoveryViewSchema>;

export const routes = {
  recovery: {
    method: "GET",
    path: "/v1/recovery",
    summary: "Show what remains of a cluster that has lost its quorum",
    response: recoveryViewSchema,
  },
  recover: {
    method: "POST",
    path: "/v1/recovery",
    summary: "Restore the quorum by removing the lost nodes",
    body: z.strictObject({
      /** Ids of the nodes to remove: those that `recovery` listed as unreachable. */
      lost: z.array(z.string()).max(10_000),
    }),
    response: committedSchema,
  },
} as const satisfies RouteContracts;
