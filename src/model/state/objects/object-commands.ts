// Schemas of the commands that store, edit and delete API objects.

import { z } from "zod";
import { serviceSpecSchema } from "../../spec/service-spec.ts";
import { nodeIdSchema, serviceKeySchema, taskIdSchema } from "../fsm/id-schemas.ts";
import { objectRecordSchema, overlaySchema } from "./records.ts";

const text = z.string();
const objectName = z.object({ kind: text.min(1), namespace: text, name: text.min(1) });

export const objectCommandSchemas = [
  z.object({
    kind: z.literal("put_object"),
    object: objectName.extend({
      uid: text,
      generation: z.int().nonnegative(),
      labels: z.record(text, text),
      owners: z.array(text).readonly(),
      hasFinalizers: z.boolean(),
      body: text,
    }),
    record: objectRecordSchema.optional(),
    /** A workload's service, whose `owner` must be the object. */
    spec: serviceSpecSchema.optional(),
    /** The version that the change is based on, or 0 to create the object. */
    basedOn: z.number(),
    /** Set if the change only extends a lock. The API decides that, since it can read the body. */
    isRenewal: z.literal(true).optional(),
    /** Settings that have no effect. They become events. */
    warnings: z.array(text).optional(),
    nowMs: z.number(),
  }),
  z.object({
    kind: z.literal("delete_object"),
    object: objectName,
    /** Leaves a tombstone with this body until the workload's tasks have exited. */
    tombstone: text.optional(),
    basedOn: z.number(),
    nowMs: z.number(),
  }),
  /** What the leader has read from the bodies of objects. One that has changed since is skipped. */
  z.object({
    kind: z.literal("record_inspections"),
    inspections: z.array(
      z.object({
        object: objectName,
        basedOn: z.number(),
        problems: z.array(text),
        /** Set if its record has other classes, as one that release 0.3 compiled. */
        classes: z.array(text).optional(),
      }),
    ),
  }),
  /** Replaces the edits of a workload's pod. */
  z.object({
    kind: z.literal("edit_pod"),
    service: serviceKeySchema,
    taskId: taskIdSchema,
    labels: overlaySchema,
    annotations: overlaySchema,
    managers: text.optional(),
    /** Absent leaves the deadline unchanged. */
    deadlineMs: z.int().positive().optional(),
    /** The `podVersion` that the change is based on. */
    basedOn: z.number(),
  }),
  /** A node reports that it is about to use a persistent volume, or has deleted its data. */
  z.object({
    kind: z.literal("mark_volume"),
    name: text,
    uid: text,
    nodeId: nodeIdSchema,
    event: z.enum(["used", "erased"]),
  }),
] as const;

/** An object as a backup holds it. */
export const savedObjectSchema = objectCommandSchemas[0]
  .pick({ object: true, record: true, spec: true })
  .extend({ createdAtMs: z.number() });

export type SavedObject = z.infer<typeof savedObjectSchema>;
export type ObjectCommand = Readonly<z.infer<(typeof objectCommandSchemas)[number]>>;
