// API contract for rebooting nodes, one at a time.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

/** Something that has to recover before any node may reboot. */
const blockerSchema = z.object({
  /** `cluster`, `node`, `address`, `volume` or `service`. The last three can be ignored. */
  kind: z.string(),
  name: z.string(),
  /** A clause, such as "n2 is shutting down". */
  message: z.string(),
});

const planSchema = z.object({
  name: z.string(),
  /** The kernel's ID of the host's current boot. */
  bootId: z.string(),
  /** Why Skein cannot reboot this node, and the remedy. */
  refusal: z.string().optional(),
  /** Whether the other voters are no majority. */
  losesQuorum: z.boolean(),
  /** Whether no other node can hold the public address. */
  losesAddress: z.boolean(),
  /** The services that would be without a replica, if the node rebooted now. */
  pauses: z.array(
    z.object({ service: z.string(), until: z.enum(["moved", "returned"]), cause: z.string() }),
  ),
  /** The jobs that run on the node now. One that cannot be repeated fails unless it ends in time. */
  jobs: z.array(z.object({ service: z.string(), isRepeatable: z.boolean() })),
});

export type RebootBlocker = z.infer<typeof blockerSchema>;
export type RebootPlan = z.infer<typeof planSchema>;

export const rebootRequestSchema = z.strictObject({
  /** The boot to end. A request for an earlier one does nothing, so it is safe to repeat. */
  bootId: z.string().min(1).max(64),
  /** The names of the blockers to disregard. */
  ignore: z.array(z.string().max(512)).max(1_000).default([]),
});

export type RebootRequest = z.infer<typeof rebootRequestSchema>;

const nodeParams = z.object({ node: z.string() });

export const routes = {
  getRebootStatus: {
    method: "GET",
    path: "/v1/reboot",
    summary: "List what has to recover before a node may reboot",
    response: z.object({
      blockers: z.array(blockerSchema),
      /** The nodes that respond. */
      nodes: z.array(z.object({ name: z.string(), bootId: z.string() })),
    }),
  },
  planReboot: {
    method: "GET",
    path: "/v1/nodes/:node/reboot",
    summary: "Predict the effect of rebooting a node",
    params: nodeParams,
    response: planSchema,
  },
  rebootNode: {
    method: "POST",
    path: "/v1/nodes/:node/reboot",
    summary: "Reboot a node's host, if the rest of the cluster is healthy",
    params: nodeParams,
    body: rebootRequestSchema,
    /** False if that boot has ended, or is ending already. */
    response: z.object({ isStarted: z.boolean() }),
  },
} as const satisfies RouteContracts;
