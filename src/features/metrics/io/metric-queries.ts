import { ApiError } from "../../../api/contract/index.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { type NodeId, type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { stepMs } from "../../../lib/stats/index.ts";
import { type ClusterState, compareText, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { listRouteSeries, listTrafficKeys } from "../route-series.ts";
import type { MetricsCollector } from "./collector.ts";
import { metricRowBuilders } from "./metric-rows.ts";
import { mergeMetricSeries } from "./metric-series.ts";
import { splitObject } from "./usage-codec.ts";

const byName = new Intl.Collator("en", { numeric: true });

/**
 * Serves queries for current and historical metrics from all nodes. Loaded on the first request.
 */
export function createMetricQueries(
  deps: Pick<NodeContext, "self" | "state" | "observations"> & {
    readonly collector: MetricsCollector;
  },
) {
  const { self, collector } = deps;

  /** Skips nodes that are known to be down. */
  const filterAlive = (nodes: readonly NodeId[]) =>
    nodes.filter(
      (node) => node === self || deps.observations.get().members.get(node)?.status === "alive",
    );
  const namesOf = (nodes: readonly NodeId[]) =>
    nodes.map((node) => nodeName(deps.state.get(), node)).sort(compareText);

  return {
    listFigures: async ({
      query,
      signal,
    }: RouteRequest<"listFigures">): Promise<RouteResponse<"listFigures">> => {
      const nodes = selectNodes(deps.state.get(), query.node);
      const { atMs, samples } = await collector.present(filterAlive(nodes), { signal });
      const state = deps.state.get();
      const isSelected = (key: ServiceKey) => {
        const { namespace } = splitServiceKey(key);
        if ((query.namespace ?? namespace) !== namespace) return false;
        return (
          query.service === undefined ||
          listTrafficKeys(state, `${namespace}/${query.service}`).includes(key)
        );
      };
      const facts = { state, observations: deps.observations.get(), nodes, samples, isSelected };
      return {
        time: formatIsoTime(atMs),
        rows: [...new Set(query.of.split(","))].flatMap((kind) =>
          (metricRowBuilders[kind]?.(facts) ?? []).sort((a, b) =>
            byName.compare(a.object, b.object),
          ),
        ),
        unreachable: namesOf(nodes.filter((node) => !samples.has(node))),
        uncounted: namesOf(nodes.filter((node) => samples.has(node) && !samples.get(node)?.routes)),
      };
    },

    figureHistory: async ({
      query,
      signal,
    }: RouteRequest<"figureHistory">): Promise<RouteResponse<"figureHistory">> => {
      const state = deps.state.get();
      const { kind, name } = splitObject(query.object);
      const nodes = selectNodes(state, kind === "node" ? name : undefined);
      const { atMs, samples } = await collector.past(filterAlive(nodes), query, { signal });
      const isRouted = kind === "node" || hasRoutes(state, query);
      const { fromMs, series } = mergeMetricSeries([...samples.values()], { atMs, isRouted });
      return {
        object: query.object,
        from: formatIsoTime(fromMs),
        stepMs,
        series,
        unreachable: namesOf(nodes.filter((node) => !samples.has(node))),
      };
    },
  };
}

function selectNodes({ nodes }: ClusterState, nameOrId: string | undefined): readonly NodeId[] {
  if (nameOrId === undefined) return [...nodes.keys()];
  const found = nodes.values().find(({ id, name }) => name === nameOrId || id === nameOrId);
  if (found !== undefined) return [found.id];
  throw new ApiError("not_found", `Node "${nameOrId}" not found. See: skein node ls`);
}

function hasRoutes(
  state: ClusterState,
  query: { readonly object: string; readonly namespace?: string | undefined },
): boolean {
  const { kind, name } = splitObject(query.object);
  const keys = kind === "service" ? listTrafficKeys(state, name) : [];
  const matches = (service: ServiceKey, route: string) =>
    kind === "route" ? route === name || route === `${name}/` : keys.includes(service);
  return listRouteSeries(state)
    .filter(({ service }) =>
      [undefined, splitServiceKey(service).namespace].includes(query.namespace),
    )
    .some((each) => matches(each.service, each.name));
}
