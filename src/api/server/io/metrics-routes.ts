// The HTTP endpoints for Prometheus.

import type { FastifyInstance } from "fastify";
import type { Abortable } from "../../../lib/index.ts";
import { metricsPaths } from "../../contract/http.ts";
import { rawEndpoints } from "../rbac/checks.ts";
import type { RequestSignalFactory } from "./exec-endpoint.ts";

/** Provides metrics and scrape targets in the formats of Prometheus. */
export interface PrometheusSource {
  scrape(options: Abortable): Promise<{ readonly type: string; readonly text: string }>;
  /** Lists all nodes for `http_sd_configs`. */
  targets(): Promise<unknown>;
}

export function serveMetrics(
  app: FastifyInstance,
  metrics: PrometheusSource,
  requestSignal: RequestSignalFactory,
): void {
  const route = { config: { access: rawEndpoints.metrics } } as const;
  app.get(metricsPaths.own, route, async (request, reply) => {
    const { type, text } = await metrics.scrape({ signal: requestSignal(request.raw, reply.raw) });
    reply.type(type);
    return text;
  });
  app.get(metricsPaths.targets, route, async () => await metrics.targets());
}
