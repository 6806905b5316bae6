import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const doctorNodeSchema = z.object({
  name: z.string(),
  /** Why it told nothing; null when it did. */
  error: z.string().nullable(),
  version: z.string(),
  engine: z.string(),
  /** Median time of a small write until the disk has it. */
  diskSyncMs: z.number().nullable(),
  diskFreeBytes: z.number().nullable(),
  diskCapacityBytes: z.number().nullable(),
  /** How far its clock is ahead of the asking node's; 0 where the round trip hides it. */
  clockAheadMs: z.number().nullable(),
  /** How calls between services work there; absent where it does not say. */
  names: z
    .object({
      /** `nftables`, `iptables`, `route` or `off`. */
      way: z.string(),
      /** Why not a better way, and the command that gives it; empty for the best. */
      reason: z.string(),
      remedy: z.string(),
      /** Why it was not tried from a container; null when it was. */
      untried: z.string().nullable(),
    })
    .optional(),
});

export const doctorLinkSchema = z.object({
  from: z.string(),
  to: z.string(),
  /** Whether a request over the peer network was answered. */
  isUp: z.boolean(),
  roundTripMs: z.number().nullable(),
  /** What a new connection to the one port came to. */
  port: z.enum(["open", "refused", "timed_out", "unreachable"]),
  address: z.string(),
});

export const findingSchema = z.object({
  severity: z.enum(["problem", "warning"]),
  message: z.string(),
  remedy: z.string(),
});

export const doctorViewSchema = z.object({
  /** The node that asked the others. */
  by: z.string(),
  nodes: z.array(doctorNodeSchema),
  links: z.array(doctorLinkSchema),
  findings: z.array(findingSchema),
});

export type DoctorNode = z.infer<typeof doctorNodeSchema>;
export type DoctorLink = z.infer<typeof doctorLinkSchema>;
export type Finding = z.infer<typeof findingSchema>;
export type DoctorView = z.infer<typeof doctorViewSchema>;

export const routes = {
  doctor: {
    method: "POST",
    path: "/v1/doctor",
    summary: "Check all nodes and the links between them",
    response: doctorViewSchema,
  },
} as const satisfies RouteContracts;
