import { z } from "zod";
import { namespaceName } from "./names.ts";

const nothing = z.object({});
const time = z.iso.datetime({ offset: true });

/** Several, with commas between. */
const names = z.string().max(4_000).default("");

const selection = z.object({
  namespace: namespaceName.optional(),
  /** `web`, `web.2`, `shop/web`, `node/n1`: a service's name means its tasks too. */
  object: names,
  reason: names,
  type: z.enum(["Normal", "Warning"]).optional(),
  since: time.optional(),
  until: time.optional(),
  /** The newest so many. */
  limit: z.coerce.number().int().min(1).max(10_000).default(1_000),
});

/** The routes about history, as parts of the one table. */
export const eventRoutes = {
  listEvents: {
    params: nothing,
    query: selection,
    body: undefined,
  },
  /** What there is, then what comes, in parcels. */
  watchEvents: {
    params: nothing,
    query: selection,
    body: undefined,
    stream: true,
  },
  /** What was decided about a service or a task up to a time, from the history. */
  whyThen: {
    params: nothing,
    query: z.object({
      namespace: namespaceName.optional(),
      object: z.string().min(1).max(600),
      at: time,
    }),
    body: undefined,
  },
} as const;

/** Several names with commas between. */
export function listOf(text: string): readonly string[] {
  return text
    .split(",")
    .map((each) => each.trim())
    .filter((each) => each !== "")
    .slice(0, 100);
}

/** Events about machines and the quorum say why tasks move, and name nothing else. */
export function isCommonEvent(reason: string): boolean {
  return /^(?:Node|Quorum|LeaderChanged$|VotersChanged$|DaemonStarted$)/.test(reason);
}
