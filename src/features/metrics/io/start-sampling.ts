// Starts sampling this node's metrics, and serves them to peers and clients.

import type { Agent } from "../../../agent/index.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { type Abortable, abortOnDispose, type TaskId } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import {
  type NetworkBytes,
  type SeriesEntry,
  TaskMeter,
  type TaskTotals,
  type TrafficRow,
} from "../../../lib/stats/index.ts";
import { kernelCounters } from "../../../lib/stats/io/kernel-counters.ts";
import type { HostUsage } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { createHostMeter, type HostMeter } from "../../../node/report/host-usage.ts";
import { serveUnary } from "../../../transport/index.ts";
import { listRouteNames } from "../route-series.ts";
import { metricsHandlers } from "./metrics-handlers.ts";
import { MetricsRecorder } from "./recorder.ts";
import { TrafficAccumulator } from "./traffic-accumulator.ts";
import { usageProtocol } from "./usage-protocol.ts";

/** The current counter values. */
export type Readings = {
  readonly host: HostUsage | undefined;
  readonly transferred: NetworkBytes | undefined;
  readonly totals: ReadonlyMap<TaskId, TaskTotals>;
  readonly routes: readonly SeriesEntry<TrafficRow>[];
  readonly isProxyUp: boolean;
};

export type MetricsSampling = {
  read(options: Abortable): Promise<Readings>;
  readonly taskMeter: TaskMeter;
  /** Each read also feeds the history. */
  readonly hostMeter: HostMeter;
  readonly handlers: Handlers<"metrics">;
};

/** The query code is loaded on the first request. */
export function startMetricsSampling(context: NodeContext, agent: Agent): MetricsSampling {
  const { self, state, network, observations, proxy, clock } = context;
  const signal = abortOnDispose(context.resources);

  const taskMeter = new TaskMeter(() => agent.containers, kernelCounters);
  const traffic = new TrafficAccumulator({
    proxy,
    exists: ({ service, name }) => listRouteNames(state.get(), service).includes(name),
    clock,
  });
  const recorder = new MetricsRecorder({
    state,
    tasks: taskMeter,
    traffic,
    transferred: kernelCounters.readHostNetworkBytes,
    clock,
    logger: context.logger.child({ part: "figures" }),
  });
  // Rejects only with the abort reason.
  recorder.run({ signal }).catch(() => undefined);

  const call = serveUnary({ network, clock }, usageProtocol, async (request) => {
    const { encodeUsageResponse } = await import("./usage-codec.ts");
    return encodeUsageResponse(request, {
      recorder,
      state: state.get(),
      monotonicMs: clock.monotonic(),
    });
  });

  const queries = lazy(async () => {
    const { createMetricQueries } = await import("./metric-queries.ts");
    const { MetricsCollector } = await import("./collector.ts");
    const collector = new MetricsCollector({ call, clock, signal });
    return createMetricQueries({ self, state, observations, collector });
  });

  const meter = createHostMeter(context.paths.data);
  return {
    read: async (options) => ({
      routes: await traffic.totals(options),
      host: recorder.hostUsage,
      transferred: kernelCounters.readHostNetworkBytes(),
      totals: taskMeter.read(),
      isProxyUp: proxy.isAttached,
    }),
    taskMeter,
    hostMeter: {
      read: async () => {
        const usage = await meter.read();
        recorder.recordHostUsage(usage);
        return usage;
      },
    },
    handlers: bindHandlers(metricsHandlers, { queries }),
  };
}
