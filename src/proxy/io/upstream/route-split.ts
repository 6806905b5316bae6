import type { Random } from "../../../lib/index.ts";
import { EvenDraws } from "../../balancer/even-draws.ts";
import type { HostRoute } from "../../route-table.ts";
import type { LiveBackend } from "./find-endpoint.ts";

type Share<Route> = { readonly route: Route; readonly weight: number };

/** One host name and path that several services share by their weights. */
export class RouteSplit<Route extends { readonly backend: LiveBackend }> {
  readonly #shares: readonly Share<Route>[];
  readonly #draws: Random;

  constructor(shares: readonly Share<Route>[], draws: Random) {
    this.#shares = shares;
    this.#draws = draws;
  }

  /** A cookie counts before the weights. One of weight 0 stands by. Undefined when none serves. */
  choose(head: string, nowMs: number): Route | undefined {
    for (const { route } of this.#shares) {
      const { balancer } = route.backend;
      if (balancer.named(balancer.cookie?.tokenIn(head), nowMs) !== undefined) return route;
    }
    // One that sleeps is woken by its share; while it starts, or fails to, the others have it.
    const serving = this.#shares.filter(
      ({ route: { backend } }) => backend.balancer.isServing(nowMs) || backend.demand?.isAsleep,
    );
    let left = this.#draws.next() * serving.reduce((sum, { weight }) => sum + weight, 0);
    for (const { route, weight } of serving) {
      left -= weight;
      if (left < 0) return route;
    }
    const holds = ({ route }: Share<Route>) => route.backend.demand?.holdMs !== undefined;
    return (serving[0] ?? this.#shares.find(holds))?.route;
  }
}

type Entry<Route> = Pick<HostRoute, "host" | "path" | "options"> & { readonly value: Route };

/** One entry for each host name and path. Where there were several, it has their `split`. */
export function withSplits<Route extends { readonly backend: LiveBackend }>(
  entries: readonly Entry<Route>[],
  tableVersion: number,
): readonly Entry<Route>[] {
  return [...Map.groupBy(entries, ({ host, path }) => host + path).values()].flatMap((same) => {
    const [first, second] = same;
    if (first === undefined || second === undefined) return same;
    const shares = same.map(({ value, options }) => ({
      route: value,
      weight: options?.weight ?? 0,
    }));
    // Each table begins elsewhere: there may be more tables than requests.
    const split = new RouteSplit(shares, new EvenDraws(tableVersion));
    // The path is guarded where one of them guards it.
    const options = Object.assign({}, ...same.map((each) => each.options));
    return { ...first, options, value: { ...first.value, split } };
  });
}
