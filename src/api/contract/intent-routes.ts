import { z } from "zod";

const nothing = z.object({});
const intentParams = z.object({ number: z.coerce.number().int().positive() });

/** Whether a change is kept where there is no quorum; else it fails then. */
export const queueQuery: z.ZodObject<{
  queue: z.ZodDefault<z.ZodEnum<{ true: "true"; false: "false" }>>;
}> = z.object({ queue: z.enum(["true", "false"]).default("true") });

/** The routes about changes that wait for a quorum on the node that is asked. */
export const intentRoutes = {
  listIntents: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  cancelIntent: {
    params: intentParams,
    query: nothing,
    body: undefined,
  },
  /** Tries a refused one again, whatever has become of the services since it was asked for. */
  applyIntent: {
    params: intentParams,
    query: nothing,
    body: z.strictObject({}),
  },
} as const;
