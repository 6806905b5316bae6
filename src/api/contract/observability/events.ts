import { z } from "zod";
import { failureSchema, pendingReasonSchema } from "../../../model/reasons/schemas.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** What happened, and what was where at a time in the past. */

const time = z.string();

/** Who has asked. Without a token: whoever may use the local socket of `node`. */
export const askerViewSchema = z.object({
  tokenId: z.string().nullable(),
  tokenName: z.string().nullable(),
  /** The client's IP address; null on the local socket, and behind a proxy of version 0.1. */
  from: z.string().nullable(),
  /** The machine that took the request; null where its daemon was too old to say. */
  node: z.string().nullable(),
});

export const eventViewSchema = z.object({
  /** The same for the same happening, whichever node is asked. */
  id: z.string(),
  time,
  type: z.enum(["Normal", "Warning"]),
  reason: z.string(),
  /** `task/shop/web.2`, `service/shop/web`, `node/n1` or `cluster`. */
  object: z.string(),
  objectId: z.string().nullable(),
  namespace: z.string().nullable(),
  /** Of the task or the service itself. */
  service: z.string().nullable(),
  node: z.string().nullable(),
  message: z.string(),
  /** The failure that `message` quotes. */
  failure: failureSchema.optional(),
  /** Of `Pending` and `BackingOff`. */
  pending: pendingReasonSchema.optional(),
  revision: z.number().nullable(),
  /** Log index: of the decision; else how far the node that saw it had come. */
  index: z.number(),
  /** Whether it was agreed by all, or seen by one node. */
  isAgreed: z.boolean(),
  /** Absent where no person has asked for it. */
  by: askerViewSchema.optional(),
});

export const eventsViewSchema = z.object({
  /** The oldest first. */
  events: z.array(eventViewSchema),
  /** Nodes whose own observations are missing, as they do not answer. */
  unreachable: z.array(z.string()),
  /** There are older ones that were left out. */
  isCut: z.boolean(),
});

export const pastTaskViewSchema = z.object({
  name: z.string(),
  id: z.string(),
  node: z.string(),
  revision: z.number().nullable(),
  /** What had happened to it last: `Placed`, `Started`, `Healthy`, `Restarted`, … */
  state: z.string(),
  placedAt: time,
  /** Log index of the decision. */
  index: z.number(),
  events: z.array(eventViewSchema),
});

export const pastViewSchema = z.object({
  object: z.string(),
  at: time,
  /** Since when the asked node has a history; null when it has none. */
  keptSince: time.nullable(),
  /** That were there at the time. */
  tasks: z.array(pastTaskViewSchema),
  /** What waited at the time. */
  pending: z.array(eventViewSchema),
  /** What had happened to the service itself, the last ones. */
  service: z.array(eventViewSchema),
  unreachable: z.array(z.string()),
});

export type AskerView = z.infer<typeof askerViewSchema>;
export type EventView = z.infer<typeof eventViewSchema>;
export type EventsView = z.infer<typeof eventsViewSchema>;
export type PastTaskView = z.infer<typeof pastTaskViewSchema>;
export type PastView = z.infer<typeof pastViewSchema>;

const timestamp = z.iso.datetime({ offset: true });

/** Several, with commas between. */
const names = z.string().max(4_000).default("");

const selection = z.object({
  namespace: namespaceName.optional(),
  /** `web`, `web.2`, `shop/web`, `node/n1`: a service's name means its tasks too. */
  object: names,
  reason: names,
  type: z.enum(["Normal", "Warning"]).optional(),
  since: timestamp.optional(),
  until: timestamp.optional(),
  /** The newest so many. */
  limit: z.coerce.number().int().min(1).max(10_000).default(1_000),
});

/** Events about machines and the quorum say why tasks move, and name nothing else. */
export function isCommonEvent(reason: string): boolean {
  return /^(?:Node|Quorum|LeaderChanged$|VotersChanged$|DaemonStarted$)/.test(reason);
}

export const routes = {
  whyThen: {
    method: "GET",
    path: "/v1/why-then",
    summary: "Explain the decisions about a service or task up to a given time",
    query: z.object({
      namespace: namespaceName.optional(),
      object: z.string().min(1).max(600),
      at: timestamp,
    }),
    response: pastViewSchema,
  },
  listEvents: {
    method: "GET",
    path: "/v1/events",
    summary: "List events",
    query: selection,
    response: eventsViewSchema,
  },
  watchEvents: {
    method: "GET",
    path: "/v1/watch/events",
    summary: "Stream past events, then new ones, in batches",
    query: selection,
    response: eventsViewSchema,
    stream: true,
  },
} as const satisfies RouteContracts;
