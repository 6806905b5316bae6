import { z } from "zod";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";
import { askerViewSchema } from "./events.ts";

const time = z.string();

export const auditRecordSchema = z.object({
  /** Of this form. Fields may be added without another. */
  version: z.literal(1),
  /** The same whichever node is asked. */
  id: z.string(),
  time,
  /** Null where it is the audit itself that tells of records which it could not write. */
  by: askerViewSchema.nullable(),
  action: z.string(),
  /** `service/shop/web`, `secret/shop_db`, `node/n1`, `cluster`. */
  object: z.string(),
  namespace: z.string().nullable(),
  /** The difference, a line each. Of variables, commands and the like only that they changed. */
  details: z.array(z.string()),
  /** Of the entry of the log that made the change; null for what was done beside the log. */
  index: z.number().nullable(),
  /** Of a change that has waited for a quorum: when it was asked for. */
  queuedAt: time.nullable(),
});

export const auditViewSchema = z.object({
  /** The oldest first. */
  records: z.array(auditRecordSchema),
  /** There are older ones that were left out. */
  isCut: z.boolean(),
  /** False while the machine that was asked lacks some, and has not got them from the others. */
  isWhole: z.boolean(),
});

export type AuditRecord = z.infer<typeof auditRecordSchema>;
export type AuditView = z.infer<typeof auditViewSchema>;

const timestamp = z.iso.datetime({ offset: true });
/** Several, with commas between. */
const names = z.string().max(4_000).default("");

export const routes = {
  listAudit: {
    method: "GET",
    path: "/v1/audit",
    summary: "List audit records: who changed what, when and from where",
    query: z.object({
      namespace: namespaceName.optional(),
      /** `web`, `shop/web`, `node/n1`, `secret/shop_db`: a service's name means its tasks too. */
      object: names,
      action: names,
      /** Ids or names of tokens, addresses of clients, or `local`. */
      by: names,
      since: timestamp.optional(),
      until: timestamp.optional(),
      /** The newest so many. */
      limit: z.coerce.number().int().min(1).max(10_000).default(1_000),
    }),
    response: auditViewSchema,
  },
} as const satisfies RouteContracts;
