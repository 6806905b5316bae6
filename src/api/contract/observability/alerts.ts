import { z } from "zod";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** What needs a person. `status`, the page and the terminal show these very words. */

const time = z.string();

/** Something that would help, or tell more. */
export const actionSchema = z.object({
  /** What a view can do by itself. `command`: nothing, so it shows the command. */
  kind: z
    .enum([
      "why",
      "logs",
      "rollback",
      "resume_rollout",
      "restart",
      "start",
      "scale",
      "drain",
      "resume_node",
      "remove_node",
      "doctor",
      "command",
    ])
    .catch("command"),
  /** On a button: `Roll back`. */
  label: z.string(),
  /** Does the same as it is typed, in any folder. */
  command: z.string(),
  /** `shop/web`, or a machine's name; empty for the cluster. */
  target: z.string(),
  /** Of `scale`: a number that would do. */
  replicas: z.number().optional(),
});

export const attentionSchema = z.object({
  /** The same for as long as the same thing is wrong. */
  id: z.string(),
  /** `broken`: less runs or answers than should. `warning`: all does, but a person has to act. */
  severity: z.enum(["broken", "warning"]),
  /** For programs, such as `no_place`; a later version may know more. */
  reason: z.string(),
  /** `service/shop/web`, `node/n1` or `cluster`, as in events. */
  object: z.string(),
  namespace: z.string().nullable(),
  /** How many tasks it stands for; 0 where it is not about tasks. */
  tasks: z.number(),
  since: time,
  /** One sentence each. Neither has a duration in it, so that they stay as they are. */
  cause: z.string(),
  remedy: z.string(),
  actions: z.array(actionSchema),
});

export type Action = z.infer<typeof actionSchema>;
export type Attention = z.infer<typeof attentionSchema>;

export const routes = {
  listAttention: {
    method: "GET",
    path: "/v1/attention",
    summary: "List alerts, most severe first",
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.array(attentionSchema),
  },
} as const satisfies RouteContracts;
