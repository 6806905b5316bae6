// Aggregates the nodes' current samples into rows per task, service, node or route.

import type { MetricsView, MetricValues } from "../../../api/contract/index.ts";
import { type NodeId, type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import {
  type Entry,
  sumOfTraffic,
  sumOfUsage,
  type Traffic,
  trafficFigures,
  type Usage,
  usageFigures,
} from "../../../lib/stats/index.ts";
import {
  type ClusterState,
  compareText,
  fullTaskName,
  nodeName,
  type Observations,
} from "../../../model/state/index.ts";
import { countedRoutesOf } from "../../../proxy/index.ts";
import { limitsOf } from "../task-limits.ts";
import type { Present } from "./recorder.ts";

type Row = MetricsView["rows"][number];

export type RowFacts = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The selected nodes. `samples` holds those that responded. */
  readonly nodes: readonly NodeId[];
  readonly shares: ReadonlyMap<NodeId, Present>;
  readonly isWanted: (service: ServiceKey) => boolean;
};

/** Computes metrics and rounds them to significant digits, which halves the response size. */
export function figuresOf(usage: Usage | undefined, traffic: Traffic | undefined): MetricValues {
  const figures = { ...usageFigures(usage), ...trafficFigures(traffic) };
  for (const name of Object.keys(figures) as (keyof MetricValues)[]) {
    const value = figures[name];
    if (value !== null) figures[name] = value >= 1_000 ? Math.round(value) : +value.toPrecision(3);
  }
  return figures;
}

export const rowsOf: Readonly<Record<string, (facts: RowFacts) => Row[]>> = {
  tasks: (facts) =>
    runningTasks(facts).map(({ task, usage }) => ({
      object: `task/${fullTaskName(facts.state, task)}`,
      namespace: splitServiceKey(task.service).namespace,
      taskId: task.id,
      node: nodeName(facts.state, task.nodeId),
      services: [splitServiceKey(task.service).name],
      ...limitsOf(facts.state, task),
      ...figuresOf(usage, undefined),
    })),

  services: (facts) => {
    const tasks = Map.groupBy(runningTasks(facts), ({ task }) => task.service);
    const routes = Map.groupBy(routesOf(facts), ({ service }) => service);
    return [...facts.state.services.keys()].filter(facts.isWanted).map((service) => ({
      object: `service/${service}`,
      namespace: splitServiceKey(service).namespace,
      ...figuresOf(
        sumOfUsage((tasks.get(service) ?? []).flatMap(({ usage }) => (usage ? [usage] : []))),
        trafficOf(routes.get(service) ?? []),
      ),
    }));
  },

  nodes: ({ state, nodes, shares, isWanted }) =>
    nodes.map((node) => {
      const share = shares.get(node);
      const routes = share?.routes?.filter(({ service }) => isWanted(service));
      return {
        object: `node/${nodeName(state, node)}`,
        namespace: null,
        ...figuresOf(share?.machine, routes && sumOfTraffic(routes.map(({ row }) => row))),
      };
    }),

  routes: (facts) => {
    const byName = Map.groupBy(
      routesOf(facts),
      ({ service, name }) => `${splitServiceKey(service).namespace} ${name}`,
    );
    return [...byName].map(([key, same]) => ({
      object: `route/${key.slice(key.indexOf(" ") + 1)}`,
      namespace: key.slice(0, key.indexOf(" ")),
      services: [...new Set(same.map(({ service }) => splitServiceKey(service).name))].sort(
        compareText,
      ),
      ...figuresOf(undefined, trafficOf(same)),
    }));
  },
};

/** Includes running tasks that have no measurement. */
function runningTasks({ state, observations, nodes, shares, isWanted }: RowFacts) {
  return nodes.flatMap((node) =>
    (observations.reports.get(node)?.tasks ?? []).flatMap(({ taskId, phase }) => {
      const task = state.tasks.get(taskId);
      const usage = shares.get(node)?.tasks.get(taskId);
      const isAlive = observations.members.get(node)?.status === "alive";
      const runs = phase === "running" || phase === "stopping";
      if (task?.nodeId !== node || !isWanted(task.service)) return [];
      return runs && (isAlive || task.desired === "running") ? { task, usage } : [];
    }),
  );
}

/**
 * Returns the measured traffic, plus an entry for every configured route. Its row is undefined if
 * no proxy reported.
 */
function routesOf({ state, nodes, shares, isWanted }: RowFacts): Entry<Traffic | undefined>[] {
  const counted = nodes
    .map((node) => shares.get(node)?.routes)
    .filter((each) => each !== undefined);
  const none = counted.length > 0 ? [] : undefined;
  const agreed = [...state.services].flatMap(([service, { spec }]) =>
    countedRoutesOf(spec).map((name) => ({ service, name, row: none })),
  );
  return [...agreed, ...counted.flat()].filter(({ service }) => isWanted(service));
}

function trafficOf(entries: readonly Entry<Traffic | undefined>[]): Traffic | undefined {
  const rows = entries.map(({ row }) => row).filter((row) => row !== undefined);
  return rows.length === 0 ? undefined : sumOfTraffic(rows);
}
