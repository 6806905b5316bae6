import { isDeepStrictEqual } from "node:util";
import { HostRouter } from "../../host-router.ts";
import { hasMiddleware } from "../../middleware/classify-options.ts";
import { RouteMiddleware } from "../../middleware/route-middleware.ts";
import { hostRouteName } from "../../route-names.ts";
import type { HostRoute, RouteTable } from "../../route-table.ts";
import type { LiveRoute } from "../http1/dispatch.ts";
import type { RetainBackend } from "./find-endpoint.ts";
import { withSplits } from "./route-split.ts";

/** The ingress routes of the current table, with their backends and middleware. */
export class LiveHosts {
  #router = new HostRouter<LiveRoute>([]);
  #middleware = new Map<string, RouteMiddleware>();

  /** Unchanged middleware is reused, so that rate limits keep their state. */
  applyTable(table: RouteTable, retain: RetainBackend): void {
    const before = this.#middleware;
    this.#middleware = new Map();
    const retainMiddleware = (key: string, { path, options }: HostRoute) => {
      if (options === undefined || !hasMiddleware(options)) return undefined;
      const known = before.get(key);
      const middleware =
        known && isDeepStrictEqual(known.options, options)
          ? known
          : new RouteMiddleware(path, options, key);
      this.#middleware.set(key, middleware);
      return middleware;
    };
    const routes = table.hostRoutes.map((route) => {
      const { backend, redirectsToHttps } = route;
      const name = hostRouteName(route);
      const key = `${name} ${backend.service}`;
      const live = retain({ key, route: name }, backend);
      return {
        ...route,
        value: { backend: live, middleware: retainMiddleware(key, route), redirectsToHttps },
      };
    });
    this.#router = new HostRouter(withSplits<LiveRoute>(routes, table.version));
  }

  find(host: string, target: string): LiveRoute | undefined {
    const match = this.#router.match(host, target);
    return match?.normalized === undefined
      ? match?.value
      : { ...match.value, normalized: match.normalized };
  }
}
