// API contract for the cluster's public address.

import { z } from "zod";
import { hookTokenSchema } from "../../../model/state/automation/hook.ts";
import { publicAddressSchemas } from "../../../model/state/automation/public-address.ts";
import type { RouteContracts } from "../route-contract.ts";

const publicAddressViewSchema = z.object({
  ...publicAddressSchemas.spec.shape,
  /** The nodes that hold the address. With a hook, the preferred node once its call has succeeded. */
  holders: z.array(z.string()),
  /** The nodes that may hold it. `readiness` is the response to `/ready`, or `unreachable`. */
  nodes: z.array(
    z.object({
      name: z.string(),
      address: z.string(),
      isReady: z.boolean(),
      readiness: z.string(),
      /** Why it cannot run keepalived. */
      problem: z.string().optional(),
    }),
  ),
  /** Why the last call of the hook has failed. */
  error: z.string().optional(),
});

export type PublicAddressView = z.infer<typeof publicAddressViewSchema>;

export const routes = {
  getPublicAddress: {
    method: "GET",
    path: "/v1/public-address",
    summary: "Get the public address, its holder and the readiness of its nodes",
    response: publicAddressViewSchema,
  },
  setPublicAddress: {
    method: "POST",
    path: "/v1/public-address",
    summary: "Set a floating address, or the hook that directs clients to ready nodes",
    body: z.strictObject({
      spec: publicAddressSchemas.spec.omit({ isSuspended: true }),
      token: hookTokenSchema.optional(),
    }),
    response: z.object({ index: z.number(), warnings: z.array(z.string()) }),
  },
  removePublicAddress: {
    method: "DELETE",
    path: "/v1/public-address",
    summary: "Release the floating address, or stop calling its hook",
    response: z.object({ index: z.number(), warnings: z.array(z.string()) }),
  },
} as const satisfies RouteContracts;
