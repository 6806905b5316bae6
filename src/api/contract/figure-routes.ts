import { z } from "zod";
import { namespaceName, serviceName } from "./names.ts";

const nothing = z.object({});
const kind = "(?:tasks|services|nodes|routes)";

/** The routes about what is used and asked for. The machine that is asked gathers from all. */
export const figureRoutes = {
  /** Of the last ten seconds. */
  listFigures: {
    params: nothing,
    query: z.object({
      of: z
        .string()
        .regex(
          new RegExp(`^${kind}(?:,${kind})*$`),
          "Name tasks, services, nodes or routes, with commas between.",
        )
        .default("tasks,services,nodes,routes"),
      namespace: namespaceName.optional(),
      service: serviceName.optional(),
      /** A name or a whole id: only the tasks that run there, and the requests that enter there. */
      node: z.string().max(128).optional(),
    }),
    body: undefined,
  },
  /** The last hour of one row. */
  figureHistory: {
    params: nothing,
    query: z.object({
      object: z
        .string()
        .max(2_000)
        .regex(
          /^(?:(?:task|service)\/[^/]+\/[^/]+|(?:node|route)\/.+)$/,
          "Name it as task/shop/web.2, service/shop/web, node/n1 or route/shop.example/api.",
        ),
      /** Only what tasks and routes of this namespace have of it. */
      namespace: namespaceName.optional(),
    }),
    body: undefined,
  },
} as const;

export const metricsRoutes = {
  /** What a Prometheus has to be told to trust the machines. */
  scraping: { params: nothing, query: nothing, body: undefined },
} as const;
