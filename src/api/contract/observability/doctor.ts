// API contract for `skein doctor`, which checks all nodes and the links between them.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const doctorNodeSchema = z.object({
  name: z.string(),
  /** Why the node returned no results. Null if it did. */
  error: z.string().nullable(),
  version: z.string(),
  engine: z.string(),
  /** Median latency of a small synced write. */
  diskSyncMs: z.number().nullable(),
  diskFreeBytes: z.number().nullable(),
  diskCapacityBytes: z.number().nullable(),
  /** Clock offset from the coordinating node. 0 if it is within the round-trip time. */
  clockAheadMs: z.number().nullable(),
  /** The state of service discovery. Absent if the node does not report it. */
  names: z
    .object({
      /** The backend: `nftables`, `iptables`, `route` or `off`. */
      way: z.string(),
      /** Why a better backend is unavailable. `remedy` enables it. Both are empty for the best. */
      reason: z.string(),
      remedy: z.string(),
      /** Why it was not tested from a container. Null if it was. */
      untried: z.string().nullable(),
    })
    .optional(),
});

export const doctorLinkSchema = z.object({
  from: z.string(),
  to: z.string(),
  /** Whether a peer RPC succeeded. */
  isUp: z.boolean(),
  roundTripMs: z.number().nullable(),
  /** The result of a new connection to the cluster port. */
  port: z.enum(["open", "refused", "timed_out", "unreachable"]),
  address: z.string(),
});

export const findingSchema = z.object({
  severity: z.enum(["problem", "warning"]),
  message: z.string(),
  remedy: z.string(),
});

/** An open item of the production checklist. It is no fault, so it is not among the findings. */
export const adviceSchema = z.object({
  /** `backups`, `receiver`, `voters`, `public_address` or `node_loss`. Later versions may add more. */
  check: z.string(),
  message: z.string(),
  remedy: z.string(),
});

export const doctorViewSchema = z.object({
  /** The node that coordinated the checks. */
  by: z.string(),
  nodes: z.array(doctorNodeSchema),
  links: z.array(doctorLinkSchema),
  findings: z.array(findingSchema),
  advice: z.array(adviceSchema),
});

export type DoctorNode = z.infer<typeof doctorNodeSchema>;
export type DoctorLink = z.infer<typeof doctorLinkSchema>;
export type Finding = z.infer<typeof findingSchema>;
export type Advice = z.infer<typeof adviceSchema>;
export type DoctorView = z.infer<typeof doctorViewSchema>;

export const routes = {
  doctor: {
    method: "POST",
    path: "/v1/doctor",
    summary: "Check all nodes and the links between them",
    response: doctorViewSchema,
  },
} as const satisfies RouteContracts;
