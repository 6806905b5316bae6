// The address at which clients reach the cluster. Either keepalived moves it, or a hook does.

import { z } from "zod";
import { hookSchema } from "./hook.ts";

/** Bounds the VRRP advertisements of the holder, and the readiness checks of the leader. */
export const maxAddressCandidates = 16;

export const ipAddressSchema = z.union([z.ipv4(), z.ipv6()]);

/** Only replicated attributes, so that all nodes agree on the candidates. */
export const addressConstraintSchema = z.strictObject({
  key: z.string().regex(/^node\.(?:id|hostname|labels\.[\w./-]{1,256})$/),
  operator: z.enum(["==", "!="]),
  value: z.string().min(1).max(256),
});

const targetSchema = z.object({
  id: z.string(),
  name: z.string(),
  address: z.string(),
  labels: z.record(z.string(), z.string()),
});

export const publicAddressSchemas = {
  spec: z.strictObject({
    /** Absent for a hook that maintains DNS records or the targets of a load balancer. */
    address: ipAddressSchema.optional(),
    constraints: z.array(addressConstraintSchema).max(16),
    /** Without one, the candidates run keepalived. */
    hook: hookSchema.optional(),
    /** Restored from a backup, whose original cluster may still use the address and the hook. */
    isSuspended: z.literal(true).optional(),
  }),
  /** The latest call of the hook. It is recorded first, so that the next leader repeats it. */
  status: z.object({
    generation: z.int(),
    nodes: z.array(targetSchema),
    preferred: targetSchema,
    isDelivered: z.boolean(),
    error: z.string().optional(),
  }),
};

/** Gossiped by a node while it runs keepalived. */
export const vrrpReportSchema = z.object({
  isHolder: z.boolean(),
  /** The addresses to which it sends advertisements while it is the holder. */
  peers: z.array(z.string().max(64)).max(2 * maxAddressCandidates),
  /** Set by a holder whose proxy is not ready: the response to its strict readiness check. */
  unready: z.string().max(64).optional(),
  /** The address whose advertisements a backup hears. Set only while no live node is the holder. */
  advertiser: z.string().max(64).optional(),
});

export type PublicAddressSpec = z.infer<typeof publicAddressSchemas.spec>;
export type AddressHookCall = z.infer<typeof publicAddressSchemas.status>;
export type VrrpReport = z.infer<typeof vrrpReportSchema>;
