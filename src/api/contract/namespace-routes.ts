import { z } from "zod";
import { seenVersions } from "./expecting.ts";
import { queueQuery } from "./intent-routes.ts";
import { anyNamespace, namespaceName, serviceParams } from "./names.ts";
import { quotaSchema } from "./quota.ts";

const nothing = z.object({});

/** The routes about namespaces, and those that remove services. */
export const namespaceRoutes = {
  listNamespaces: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  /** Takes the place of the quota before; an empty one takes it away. */
  setQuota: {
    params: z.object({ namespace: namespaceName }),
    query: nothing,
    body: z.strictObject(quotaSchema.shape),
  },
  /** All services of a namespace, and its quota. */
  removeNamespace: {
    params: z.object({ namespace: anyNamespace }),
    query: queueQuery,
    body: undefined,
  },
  removeService: {
    params: serviceParams,
    /** `version`: as that of `scaleService`. */
    query: queueQuery.extend({ version: z.coerce.number().int().nonnegative().optional() }),
    body: undefined,
  },
  /** These services, all or none; those that are not there are left out. */
  removeServices: {
    params: nothing,
    query: queueQuery,
    body: z.strictObject({
      services: z.array(serviceParams).min(1).max(1_000),
      versions: seenVersions,
    }),
  },
} as const;
