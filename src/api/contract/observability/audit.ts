// API contract for the audit log.

import { z } from "zod";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";
import { actorViewSchema } from "./events.ts";

const time = z.string();

export const auditRecordViewSchema = z.object({
  /** The format version. Adding a field does not change it. */
  version: z.literal(1),
  /** Identical on every node. */
  id: z.string(),
  time,
  /** The actor. Null if the audit log itself reports records that it could not write. */
  by: actorViewSchema.nullable(),
  action: z.string(),
  /** `service/shop/web`, `secret/shop_db`, `node/n1`, `cluster`. */
  object: z.string(),
  namespace: z.string().nullable(),
  /** One line per changed field. Omits the values of variables, commands and similar fields. */
  details: z.array(z.string()),
  /** The Raft index of the change. Null for an action that bypasses the Raft log. */
  index: z.number().nullable(),
  /** When the change was queued, if it had to wait for a quorum. */
  queuedAt: time.nullable(),
});

export const auditViewSchema = z.object({
  /** Oldest first. */
  records: z.array(auditRecordViewSchema),
  /** Whether older records were omitted. */
  isCut: z.boolean(),
  /** False while the responding node still has to fetch records from its peers. */
  isWhole: z.boolean(),
});

export type AuditRecordView = z.infer<typeof auditRecordViewSchema>;
export type AuditView = z.infer<typeof auditViewSchema>;

const timestamp = z.iso.datetime({ offset: true });
/** A comma-separated list. */
const names = z.string().max(4_000).default("");

export const routes = {
  listAudit: {
    method: "GET",
    path: "/v1/audit",
    summary: "List audit records: who changed what, when and from where",
    query: z.object({
      namespace: namespaceName.optional(),
      /** `web`, `shop/web`, `node/n1`, `secret/shop_db`. A service includes its tasks. */
      object: names,
      action: names,
      /** Ids or names of tokens, addresses of clients, or `local`. */
      by: names,
      since: timestamp.optional(),
      until: timestamp.optional(),
      /** Returns only this many of the newest records. */
      limit: z.coerce.number().int().min(1).max(10_000).default(1_000),
    }),
    response: auditViewSchema,
  },
} as const satisfies RouteContracts;
