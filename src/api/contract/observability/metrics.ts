import { z } from "zod";
import { namespaceName, serviceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/**
 * API contract for resource and traffic metrics, sampled every ten seconds. Null means unknown, not
 * 0. Route names and paths use the term `figures`.
 */

const time = z.string();
const metric = z.number().nullable();

export const metricValuesSchema = z.object({
  cpuMillis: metric,
  memoryBytes: metric,
  receivedBytesPerSecond: metric,
  sentBytesPerSecond: metric,
  /** Throttling caused by the CPU limit. */
  throttledPercent: metric,
  /** HTTP requests through the proxies. A failure is a status of 500 or above, or no response. */
  requestsPerSecond: metric,
  failuresPerSecond: metric,
  p50Ms: metric,
  p95Ms: metric,
  p99Ms: metric,
});

export const metricsViewSchema = z.object({
  time,
  rows: z.array(
    metricValuesSchema.extend({
      /** `task/shop/web.2`, `service/shop/web`, `node/n1`, `route/shop.example/api` or `route/:8080`. */
      object: z.string(),
      namespace: z.string().nullable(),
      /** Set for a task. */
      taskId: z.string().optional(),
      node: z.string().optional(),
      cpuLimitMillis: z.number().optional(),
      memoryLimitBytes: z.number().optional(),
      /** A task's service, or a route's backend services, without the namespace. */
      services: z.array(z.string()).optional(),
    }),
  ),
  /** Nodes that did not respond, and whose metrics are therefore missing. */
  unreachable: z.array(z.string()),
  /** Nodes without request metrics, because their proxy is unresponsive. */
  uncounted: z.array(z.string()).optional(),
});

export const metricHistorySchema = z.object({
  object: z.string(),
  /** The time of the first sample in each series. Samples are `stepMs` apart. */
  from: time,
  stepMs: z.number(),
  /** Omits metrics that have no samples. */
  series: z.partialRecord(metricValuesSchema.keyof(), z.array(metric)),
  unreachable: z.array(z.string()),
});

export type MetricValues = z.infer<typeof metricValuesSchema>;
export type MetricsView = z.infer<typeof metricsViewSchema>;
export type MetricHistory = z.infer<typeof metricHistorySchema>;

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
          "Expected a comma-separated list of: tasks, services, nodes, routes.",
        )
        .default("tasks,services,nodes,routes"),
      namespace: namespaceName.optional(),
      service: serviceName.optional(),
      /** A node's name or full id. Selects its tasks and the requests that it receives. */
      node: z.string().max(128).optional(),
    }),
    response: metricsViewSchema,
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
          "Expected an object such as task/shop/web.2, service/shop/web, node/n1 or route/shop.example/api.",
        ),
      /** Counts only the tasks and routes of this namespace. */
      namespace: namespaceName.optional(),
    }),
    response: metricHistorySchema,
  },
} as const satisfies RouteContracts;
