import { isDeepStrictEqual } from "node:util";
import { HostRouter } from "../../host-router.ts";
import { hostRouteName } from "../../route-names.ts";
import type { HostRoute, RouteTable } from "../../route-table.ts";
import { hasRules } from "../../rules/kinds.ts";
import { RouteRules } from "../../rules/route-rules.ts";
import type { LiveRoute } from "../http1/dispatch.ts";
import type { KeepBackend } from "./find-endpoint.ts";
import { withSplits } from "./route-split.ts";

/** The ingress routes of the current table, with their backends and middleware. */
export class LiveHosts {
  #router = new HostRouter<LiveRoute>([]);
  #rules = new Map<string, RouteRules>();

  /** Unchanged middleware is reused, so that rate limits keep their state. */
  goBy(table: RouteTable, keep: KeepBackend): void {
    const before = this.#rules;
    this.#rules = new Map();
    const rulesOf = (key: string, { path, options }: HostRoute) => {
      if (options === undefined || !hasRules(options)) return undefined;
      const known = before.get(key);
      const rules =
        known && isDeepStrictEqual(known.options, options)
          ? known
          : new RouteRules(path, options, key);
      this.#rules.set(key, rules);
      return rules;
    };
    const routes = table.hostRoutes.map((route) => {
      const { backend, redirectsToHttps } = route;
      const name = hostRouteName(route);
      const key = `${name} ${backend.service}`;
      const live = keep({ key, route: name }, backend);
      return {
        ...route,
        value: { backend: live, rules: rulesOf(key, route), redirectsToHttps },
      };
    });
    this.#router = new HostRouter(withSplits<LiveRoute>(routes, table.version));
  }

  find(host: string, target: string): LiveRoute | undefined {
    const match = this.#router.match(host, target);
    return match?.reading === undefined ? match?.value : { ...match.value, reading: match.reading };
  }
}
