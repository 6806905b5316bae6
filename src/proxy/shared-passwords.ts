import type { HostRoute } from "./route-table.ts";

/** On a shared route, a service without basic auth users inherits those of the first with any. */
export function inheritBasicAuth(routes: readonly HostRoute[]): readonly HostRoute[] {
  const protectedRoutes = Map.groupBy(
    routes.filter(({ options }) => options?.users !== undefined),
    ({ host, path }) => host + path,
  );
  return routes.map((route) => {
    const users = protectedRoutes.get(route.host + route.path)?.[0]?.options?.users;
    if (users === undefined || route.options?.users !== undefined) return route;
    return { ...route, options: { ...route.options, users } };
  });
}
