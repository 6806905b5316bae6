// Aggregates the nodes' current samples into rows per task, service, node or route.

import type { MetricsView, MetricValues } from "../../../api/contract/index.ts";
import { type NodeId, type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import {
  type SeriesEntry,
  summarizeTraffic,
  summarizeUsage,
  sumTraffic,
  sumUsage,
  type TrafficRow,
  type UsageRow,
} from "../../../lib/stats/index.ts";
import { findFrontend, parseFrontendKey } from "../../../model/state/frontends/frontend.ts";
import { listCandidateServices } from "../../../model/state/frontends/select-pods.ts";
import {
  type ClusterState,
  compareText,
  fullTaskName,
  nodeName,
  type Observations,
} from "../../../model/state/index.ts";
import { listRouteSeries, listTrafficKeys } from "../route-series.ts";
import { sumTaskLimits } from "../task-limits.ts";
import type { CurrentSample } from "./recorder.ts";

type Row = MetricsView["rows"][number];

export type MetricRowInputs = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The selected nodes. `samples` holds those that responded. */
  readonly nodes: readonly NodeId[];
  readonly samples: ReadonlyMap<NodeId, CurrentSample>;
  readonly isSelected: (service: ServiceKey) => boolean;
};

/** Computes metrics and rounds them to significant digits, which halves the response size. */
export function computeMetrics(
  usage: UsageRow | undefined,
  traffic: TrafficRow | undefined,
): MetricValues {
  const metrics = { ...summarizeUsage(usage), ...summarizeTraffic(traffic) };
  for (const name of Object.keys(metrics) as (keyof MetricValues)[]) {
    const value = metrics[name];
    if (value !== null) metrics[name] = value >= 1_000 ? Math.round(value) : +value.toPrecision(3);
  }
  return metrics;
}

export const metricRowBuilders: Readonly<Record<string, (facts: MetricRowInputs) => Row[]>> = {
  tasks: (facts) =>
    runningTasks(facts).map(({ task, usage }) => ({
      object: `task/${fullTaskName(facts.state, task)}`,
      namespace: splitServiceKey(task.service).namespace,
      taskId: task.id,
      node: nodeName(facts.state, task.nodeId),
      services: [splitServiceKey(task.service).name],
      ...sumTaskLimits(facts.state, task),
      ...computeMetrics(usage, undefined),
    })),

  services: (facts) => {
    const tasks = Map.groupBy(runningTasks(facts), ({ task }) => task.service);
    const routes = Map.groupBy(collectRoutes(facts), ({ service }) => service);
    return [...facts.state.services.keys()].filter(facts.isSelected).map((service) => ({
      object: `service/${service}`,
      namespace: splitServiceKey(service).namespace,
      ...computeMetrics(
        sumUsage((tasks.get(service) ?? []).flatMap(({ usage }) => (usage ? [usage] : []))),
        sumRouteTraffic(
          listTrafficKeys(facts.state, service).flatMap((key) => routes.get(key) ?? []),
        ),
      ),
    }));
  },

  nodes: ({ state, nodes, samples, isSelected }) =>
    nodes.map((node) => {
      const sample = samples.get(node);
      const routes = sample?.routes?.filter(({ service }) => isSelected(service));
      return {
        object: `node/${nodeName(state, node)}`,
        namespace: null,
        ...computeMetrics(sample?.node, routes && sumTraffic(routes.map(({ row }) => row))),
      };
    }),

  routes: (facts) => {
    const byName = Map.groupBy(
      collectRoutes(facts),
      ({ service, name }) => `${splitServiceKey(service).namespace} ${name}`,
    );
    return [...byName].map(([key, same]) => ({
      object: `route/${key.slice(key.indexOf(" ") + 1)}`,
      namespace: key.slice(0, key.indexOf(" ")),
      services: [
        ...new Set(same.flatMap(({ service }) => listServiceNames(facts.state, service))),
      ].sort(compareText),
      ...computeMetrics(undefined, sumRouteTraffic(same)),
    }));
  },
};

function listServiceNames(state: ClusterState, key: ServiceKey): readonly string[] {
  const frontend = findFrontend(state, key);
  if (frontend) return listCandidateServices(state, frontend).map(({ spec }) => spec.name);
  return [(parseFrontendKey(key) ?? splitServiceKey(key)).name];
}

/** Includes running tasks that have no measurement. */
function runningTasks({ state, observations, nodes, samples, isSelected }: MetricRowInputs) {
  return nodes.flatMap((node) =>
    (observations.reports.get(node)?.tasks ?? []).flatMap(({ taskId, phase }) => {
      const task = state.tasks.get(taskId);
      const usage = samples.get(node)?.tasks.get(taskId);
      const isAlive = observations.members.get(node)?.status === "alive";
      const runs = phase === "running" || phase === "stopping";
      if (task?.nodeId !== node || !isSelected(task.service)) return [];
      return runs && (isAlive || task.desired === "running") ? { task, usage } : [];
    }),
  );
}

/**
 * Returns the measured traffic, plus an entry for every configured route. Its row is undefined if
 * no proxy reported.
 */
function collectRoutes({
  state,
  nodes,
  samples,
  isSelected,
}: MetricRowInputs): SeriesEntry<TrafficRow | undefined>[] {
  const measured = nodes
    .map((node) => samples.get(node)?.routes)
    .filter((each) => each !== undefined);
  const none = measured.length > 0 ? [] : undefined;
  const configured = listRouteSeries(state).map((series) => ({ ...series, row: none }));
  return [...configured, ...measured.flat()].filter(({ service }) => isSelected(service));
}

function sumRouteTraffic(
  entries: readonly SeriesEntry<TrafficRow | undefined>[],
): TrafficRow | undefined {
  const rows = entries.map(({ row }) => row).filter((row) => row !== undefined);
  return rows.length === 0 ? undefined : sumTraffic(rows);
}
