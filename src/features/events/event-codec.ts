import { z } from "zod";
import { nodeId } from "../../lib/index.ts";
import { upgradeEvent } from "../../model/reasons/legacy/events.ts";
import { failureSchema, pendingReasonSchema } from "../../model/reasons/schemas.ts";
import { actorSchema, auditDetailsSchema } from "../../model/state/index.ts";
import { type ClusterEvent, type EventAuthor, maxEventMessageLength } from "./event.ts";

const name = z.string().max(300);

/**
 * Validates an event from a file or a peer. Sizes are bounded; reasons and kinds of newer daemons
 * are accepted.
 */
const eventSchema = z.object({
  by: z
    .string()
    .max(128)
    .transform((text): EventAuthor => (text === "log" ? text : nodeId(text))),
  sequence: z.int().nonnegative(),
  index: z.int().nonnegative(),
  timeMs: z.number().min(0).max(8_640_000_000_000_000),
  type: z.enum(["Normal", "Warning"]),
  reason: z.string().min(1).max(64),
  object: z.object({
    kind: z.string().min(1).max(32),
    name,
    namespace: name.optional(),
    service: name.optional(),
    id: name.optional(),
  }),
  message: z.string().max(maxEventMessageLength),
  node: name.optional(),
  revision: z.int().optional(),
  key: z.string().max(2_000).optional(),
  asker: actorSchema.optional(),
  details: auditDetailsSchema.optional(),
  failure: failureSchema.optional(),
  pending: pendingReasonSchema.optional(),
});

/** Returns undefined if the value is not a valid event. */
export function parseEvent(value: unknown): ClusterEvent | undefined {
  return eventSchema.safeParse(value).data;
}

/** Like {@link parseEvent}, for a journaled event that may have a sentence in place of its codes. */
export function parseLegacyEvent(value: unknown): ClusterEvent | undefined {
  const event = parseEvent(value);
  return event && upgradeEvent(event);
}
