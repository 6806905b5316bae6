// The native records that API objects compile to. Planners read these, and never an object's body.

import { z } from "zod";
import { accountRecordSchemas } from "../accounts/account-records.ts";
import { claimRecordSchemas } from "../claims/claim-records.ts";
import { frontendRecordSchema } from "../frontends/frontend-record.ts";
import { policyRecordSchema } from "../policies/policy-record.ts";
import { gatewayRecordSchema, routeRecordSchema } from "../routes/route-record.ts";
import { schedulingRecordSchemas } from "../scheduling/scheduling-records.ts";
import { valueSetRecordSchema } from "../secrets/value-set-record.ts";

const limit = z.int().nonnegative().optional();

export const overlaySchema = z.record(z.string(), z.string().nullable()).readonly();

/** A quantity that a quota can limit, besides those of the native quota. */
const meterSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("objects"), of: z.string() }),
  z.object({ kind: z.literal("limits"), of: z.enum(["cpuMillis", "memoryBytes"]) }),
  z.object({ kind: z.literal("resource"), name: z.string(), of: z.enum(["requests", "limits"]) }),
  z.object({ kind: z.literal("storage-class"), name: z.string(), of: z.enum(["claims", "bytes"]) }),
  z.object({ kind: z.enum(["claimed-bytes", "node-ports", "load-balancers"]) }),
]);

export type QuotaMeter = z.infer<typeof meterSchema>;

const quotaRecordSchema = z.object({
  type: z.literal("quota"),
  limits: z.object({ cpuMillis: limit, memoryBytes: limit, tasks: limit }),
  /** The name is for messages. */
  metered: z.array(z.object({ name: z.string(), meter: meterSchema, max: z.number() })).optional(),
});

export const objectRecordSchema = z.discriminatedUnion("type", [
  /** A namespace that exists even while it is empty. Its labels are the object's. */
  z.object({ type: z.literal("namespace") }),
  /** How a bare Pod differs from the template that it was compiled to. */
  z.object({
    type: z.literal("pod"),
    annotations: overlaySchema,
    deadlineMs: z.int().positive().optional(),
  }),
  quotaRecordSchema,
  valueSetRecordSchema,
  ...accountRecordSchemas,
  ...schedulingRecordSchemas,
  ...claimRecordSchemas,
  frontendRecordSchema,
  routeRecordSchema,
  policyRecordSchema,
  gatewayRecordSchema,
]);

export type ObjectRecord = z.infer<typeof objectRecordSchema>;
export type RecordType = ObjectRecord["type"];
export type RecordOf<Type extends RecordType> = Extract<ObjectRecord, { type: Type }>;
