import { join } from "node:path";
import type { Plugin } from "rolldown";
import { scanRoutes } from "./scan-routes.ts";

/** Bundler plugin that replaces `route-index.ts` with its precomputed equivalent. */
export const inlineRouteIndex: Plugin = {
  name: "inline-route-index",
  load(id) {
    if (!id.endsWith("/api/contract/io/route-index.ts")) return null;
    const routes = scanRoutes(join(id, "..", ".."));
    const endpoints = routes.map(({ name, method, path }) => [name, { method, path }]);
    const loaders = routes.map(
      ({ name, file }) => `${name}: () => import(${JSON.stringify(file)})`,
    );
    const code = `
      export const endpoints = ${JSON.stringify(Object.fromEntries(endpoints))};
      export const routeNames = Object.keys(endpoints);
      const loaders = { ${loaders.join(", ")} };
      export const loadContract = async (name) => (await loaders[name]()).routes[name];`;
    return { code, moduleType: "js" };
  },
};
