import type { Random } from "../../../lib/index.ts";
import { GoldenRatioSequence } from "../../balancer/golden-ratio-sequence.ts";
import { hostRouteName } from "../../route-names.ts";
import type { HostRoute } from "../../route-table.ts";
import type { LiveBackend } from "./find-endpoint.ts";

type Share<Route> = { readonly route: Route; readonly weight: number };

/** Splits the requests for one host and path among several services by weight. */
export class RouteSplit<Route extends { readonly backend: LiveBackend }> {
  readonly #shares: readonly Share<Route>[];
  readonly #draws: Random;

  constructor(shares: readonly Share<Route>[], draws: Random) {
    this.#shares = shares;
    this.#draws = draws;
  }

  /**
   * An affinity cookie overrides the weights, and weight 0 is a standby. Undefined if none serves.
   */
  choose(head: string, nowMs: number): Route | undefined {
    for (const { route } of this.#shares) {
      const { balancer } = route.backend;
      if (balancer.findByToken(balancer.cookie?.findToken(head), nowMs) !== undefined) return route;
    }
    // A service at zero replicas keeps its share, which wakes it. The others take over while it
    // starts.
    const serving = this.#shares.filter(
      ({ route: { backend } }) => backend.balancer.isServing(nowMs) || backend.demand?.isAsleep,
    );
    let remaining = this.#draws.next() * serving.reduce((sum, { weight }) => sum + weight, 0);
    for (const { route, weight } of serving) {
      remaining -= weight;
      if (remaining < 0) return route;
    }
    const holds = ({ route }: Share<Route>) => route.backend.demand?.holdMs !== undefined;
    return (serving[0] ?? this.#shares.find(holds))?.route;
  }
}

type Entry<Route> = Pick<HostRoute, "host" | "path" | "isExact" | "options"> & {
  readonly value: Route;
};

/** Merges entries with the same host and path into one that has a `split`. */
export function withSplits<Route extends { readonly backend: LiveBackend }>(
  entries: readonly Entry<Route>[],
  tableVersion: number,
): readonly Entry<Route>[] {
  return [...Map.groupBy(entries, hostRouteName).values()].flatMap((group) => {
    const [first, second] = group;
    if (first === undefined || second === undefined) return group;
    const shares = group.map(({ value, options }) => ({
      route: value,
      weight: options?.weight ?? 0,
    }));
    // Seed by version, since tables may change more often than requests arrive.
    const split = new RouteSplit(shares, new GoldenRatioSequence(tableVersion));
    // The path is access-controlled if any of the entries is.
    const options = Object.assign({}, ...group.map((each) => each.options));
    return { ...first, options, value: { ...first.value, split } };
  });
}
