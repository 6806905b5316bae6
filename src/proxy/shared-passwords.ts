import type { HostRoute } from "./route-table.ts";

/** On a shared route, a service without basic auth users inherits those of the first with any. */
export function withSharedPasswords(routes: readonly HostRoute[]): readonly HostRoute[] {
  const guards = Map.groupBy(
    routes.filter(({ options }) => options?.users !== undefined),
    ({ host, path }) => host + path,
  );
  return routes.map((route) => {
    const users = guards.get(route.host + route.path)?.[0]?.options?.users;
    if (users === undefined || route.options?.users !== undefined) return route;
    return { ...route, options: { ...route.options, users } };
  });
}
