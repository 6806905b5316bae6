import { z } from "zod";
import { namespaceName, serviceParams } from "./names.ts";

const nothing = z.object({});

/** What is called: a name or an IPv4 address. */
export const targetSchema = z.object({
  host: z.string().regex(/^\w[\w.-]{0,253}$/, "must be a host name or an IPv4 address"),
  port: z.int().min(1).max(65_535).optional(),
  protocol: z.enum(["tcp", "udp"]).default("tcp"),
});

export type Target = z.infer<typeof targetSchema>;

/** The routes about names and networks, as parts of the one table. */
export const networkRoutes = {
  serviceNetwork: { params: serviceParams, query: nothing, body: undefined },
  /** Whether a call of this service gets through: it is made for real. */
  reach: {
    params: serviceParams,
    query: nothing,
    /** `task`: the id of the one that calls; absent: one on each machine. */
    body: z.strictObject({ ...targetSchema.shape, task: z.string().max(64).optional() }),
  },
  /** Which running containers cannot call others by name, and what to do, in sentences. */
  nameless: { params: z.object({ namespace: namespaceName }), query: nothing, body: undefined },
} as const;
