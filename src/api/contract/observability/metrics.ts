import { z } from "zod";
import { namespaceName, serviceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** What is used, and what is asked for: measured every ten seconds. Null is "not known", never 0. */

const time = z.string();
const figure = z.number().nullable();

export const figuresSchema = z.object({
  cpuMillis: figure,
  memoryBytes: figure,
  receivedBytesPerSecond: figure,
  sentBytesPerSecond: figure,
  /** How much a CPU limit held it back. */
  throttledPercent: figure,
  /** Of HTTP through the proxies. A failure is a status from 500 on, or no answer. */
  requestsPerSecond: figure,
  failuresPerSecond: figure,
  p50Ms: figure,
  p95Ms: figure,
  p99Ms: figure,
});

export const figuresViewSchema = z.object({
  time,
  rows: z.array(
    figuresSchema.extend({
      /** `task/shop/web.2`, `service/shop/web`, `node/n1`, `route/shop.example/api` or `route/:8080`. */
      object: z.string(),
      namespace: z.string().nullable(),
      /** Of a task. */
      taskId: z.string().optional(),
      node: z.string().optional(),
      cpuLimitMillis: z.number().optional(),
      memoryLimitBytes: z.number().optional(),
      /** Of a task, its own; of a route, those that it leads to. Without their namespace. */
      services: z.array(z.string()).optional(),
    }),
  ),
  /** Machines whose share is missing, as they do not answer. */
  unreachable: z.array(z.string()),
  /** Machines whose requests are missing: their proxy does not answer, or is too old to count. */
  uncounted: z.array(z.string()).optional(),
});

export const figureHistorySchema = z.object({
  object: z.string(),
  /** Of the first value in each list; the next ones are `stepMs` apart. */
  from: time,
  stepMs: z.number(),
  /** A figure that was never known is absent. */
  series: z.partialRecord(figuresSchema.keyof(), z.array(figure)),
  unreachable: z.array(z.string()),
});

export type Figures = z.infer<typeof figuresSchema>;
export type FiguresView = z.infer<typeof figuresViewSchema>;
export type FigureHistory = z.infer<typeof figureHistorySchema>;

const kind = "(?:tasks|services|nodes|routes)";

export const routes = {
  listFigures: {
    method: "GET",
    path: "/v1/figures",
    summary: "Get resource and traffic metrics of the last ten seconds",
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
    response: figuresViewSchema,
  },
  figureHistory: {
    method: "GET",
    path: "/v1/figures/history",
    summary: "Get the last hour of metrics for one object",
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
    response: figureHistorySchema,
  },
} as const satisfies RouteContracts;
