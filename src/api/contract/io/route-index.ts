/**
 * Maps route names to endpoints and contracts, so that a command can send its request before it
 * loads any schema. A checkout derives the index from the sources at start-up. In bundles,
 * `inline-route-index.ts` replaces this module with literals.
 */

import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import type { RouteContract, RouteEndpoint } from "../route-contract.ts";
import type { RouteName } from "../routes.ts";
import { type ScannedRoute, scanRoutes } from "./scan-routes.ts";

const scanned = scanRoutes(dirname(import.meta.dirname));

function byName<Value>(select: (route: ScannedRoute) => Value): Readonly<Record<RouteName, Value>> {
  const entries = scanned.map((route) => [route.name, select(route)]);
  return Object.fromEntries(entries);
}

export const endpoints = byName<RouteEndpoint>(({ method, path }) => ({ method, path }));

export const routeNames = Object.keys(endpoints) as readonly RouteName[];

const files = byName(({ file }) => file);

/** Loads the schemas of the route's resource, and no others. */
export async function loadContract(name: RouteName): Promise<RouteContract> {
  return (await import(pathToFileURL(files[name]).href)).routes[name];
}
