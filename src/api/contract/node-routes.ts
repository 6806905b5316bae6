import { z } from "zod";

const nothing = z.object({});
/** A node's name or its whole id. */
const nodeParams = z.object({ node: z.string() });

const labelName = z
  .string()
  .regex(
    /^[A-Za-z0-9][\w./-]{0,127}$/,
    "a label's name has letters, digits, dots, slashes and dashes, at most 128",
  );

/** The routes about machines, as parts of the one table. */
export const nodeRoutes = {
  listNodes: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  getNode: {
    params: nodeParams,
    query: nothing,
    body: undefined,
  },
  setEligibility: {
    params: nodeParams,
    query: nothing,
    body: z.strictObject({ eligibility: z.enum(["active", "drain"]) }),
  },
  labelNode: {
    params: nodeParams,
    query: nothing,
    /** Null takes a label away. */
    body: z.strictObject({ labels: z.record(labelName, z.string().max(255).nullable()) }),
  },
  doctor: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
} as const;
