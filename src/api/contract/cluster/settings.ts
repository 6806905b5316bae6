// API contract for the daemon settings that belong to the cluster.

import { z } from "zod";
import { settingValuesSchema } from "../../../model/state/automation/cluster-settings.ts";
import type { RouteContracts } from "../route-contract.ts";

const settingViewSchema = z.object({
  /** The daemon's flag without its dashes, such as `trusted-proxy`. */
  name: z.string(),
  /** The cluster's value. A password is never returned. */
  value: z.string().nullable(),
  /** The nodes whose flag the value follows. Empty if an admin has set it. */
  adoptedFrom: z.array(z.string()),
  /** The nodes that have a flag of their own, which takes precedence there. */
  flags: z.array(z.object({ node: z.string(), value: z.string() })),
});

export type SettingView = z.infer<typeof settingViewSchema>;

export const routes = {
  listSettings: {
    method: "GET",
    path: "/v1/settings",
    summary: "List the cluster's settings, and the flags that override them on single nodes",
    response: z.array(settingViewSchema),
  },
  changeSettings: {
    method: "POST",
    path: "/v1/settings",
    summary: "Change settings on all nodes. An omitted one stays, and an empty one is removed",
    body: z.strictObject({ values: z.strictObject(settingValuesSchema.shape) }),
    response: z.object({ index: z.number(), warnings: z.array(z.string()) }),
  },
} as const satisfies RouteContracts;
