import { ApiError } from "../../../api/contract/index.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { type NodeId, type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { stepMs } from "../../../lib/stats/index.ts";
import { timeText } from "../../../lib/time-text.ts";
import { type ClusterState, compareText, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { countedRoutesOf } from "../../../proxy/index.ts";
import { rowsOf } from "./figure-rows.ts";
import { seriesOf } from "./figure-series.ts";
import type { Gatherer } from "./gatherer.ts";
import { splitObject } from "./shares.ts";

const byName = new Intl.Collator("en", { numeric: true });

/**
 * Serves queries for current and historical metrics from all nodes. Loaded on the first request.
 */
export function figureQueries(
  parts: Pick<NodeContext, "self" | "state" | "observations"> & {
    readonly gatherer: Gatherer;
  },
) {
  const { self, gatherer } = parts;

  /** Skips nodes that are known to be down. */
  const worthAsking = (nodes: readonly NodeId[]) =>
    nodes.filter(
      (node) => node === self || parts.observations.get().members.get(node)?.status === "alive",
    );
  const namesOf = (nodes: readonly NodeId[]) =>
    nodes.map((node) => nodeName(parts.state.get(), node)).sort(compareText);

  return {
    listFigures: async ({
      query,
      signal,
    }: RouteRequest<"listFigures">): Promise<RouteResponse<"listFigures">> => {
      const nodes = nodesMeant(parts.state.get(), query.node);
      const { atMs, shares } = await gatherer.present(worthAsking(nodes), { signal });
      const isWanted = (key: ServiceKey) => {
        const { namespace, name } = splitServiceKey(key);
        return (query.namespace ?? namespace) === namespace && (query.service ?? name) === name;
      };
      const state = parts.state.get();
      const facts = { state, observations: parts.observations.get(), nodes, shares, isWanted };
      return {
        time: timeText(atMs),
        rows: [...new Set(query.of.split(","))].flatMap((kind) =>
          (rowsOf[kind]?.(facts) ?? []).sort((a, b) => byName.compare(a.object, b.object)),
        ),
        unreachable: namesOf(nodes.filter((node) => !shares.has(node))),
        uncounted: namesOf(nodes.filter((node) => shares.has(node) && !shares.get(node)?.routes)),
      };
    },

    figureHistory: async ({
      query,
      signal,
    }: RouteRequest<"figureHistory">): Promise<RouteResponse<"figureHistory">> => {
      const state = parts.state.get();
      const { kind, name } = splitObject(query.object);
      const nodes = nodesMeant(state, kind === "node" ? name : undefined);
      const { atMs, shares } = await gatherer.past(worthAsking(nodes), query, { signal });
      const isRouted = kind === "node" || hasRoutes(state, query);
      const { fromMs, series } = seriesOf([...shares.values()], { atMs, isRouted });
      return {
        object: query.object,
        from: timeText(fromMs),
        stepMs,
        series,
        unreachable: namesOf(nodes.filter((node) => !shares.has(node))),
      };
    },
  };
}

function nodesMeant({ nodes }: ClusterState, wanted: string | undefined): readonly NodeId[] {
  if (wanted === undefined) return [...nodes.keys()];
  const found = nodes.values().find(({ id, name }) => name === wanted || id === wanted);
  if (found !== undefined) return [found.id];
  throw new ApiError("not_found", `Node "${wanted}" not found. See: skein node ls`);
}

function hasRoutes(
  { services }: ClusterState,
  query: { readonly object: string; readonly namespace?: string | undefined },
): boolean {
  const { kind, name } = splitObject(query.object);
  const isMeant = (service: ServiceKey, route: string) =>
    kind === "route"
      ? route === name || route === `${name}/`
      : kind === "service" && service === name;
  return services
    .entries()
    .filter(([, { spec }]) => (query.namespace ?? spec.namespace) === spec.namespace)
    .some(([key, { spec }]) => countedRoutesOf(spec).some((route) => isMeant(key, route)));
}
