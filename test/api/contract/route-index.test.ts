import { globSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";
import t from "tap";
import { inlineRouteIndex } from "../../../src/api/contract/io/inline-route-index.ts";
import { endpoints, loadContract, routeNames } from "../../../src/api/contract/io/route-index.ts";
import type { RouteContracts } from "../../../src/api/contract/route-contract.ts";

const directory = join(import.meta.dirname, "../../../src/api/contract");

t.test("the route index lists every route that the contract files define, once", async (t) => {
  const files = globSync("**/*.ts", { cwd: directory });
  const modules: { routes?: RouteContracts }[] = await Promise.all(
    files.map((file) => import(join(directory, file))),
  );
  const defined = modules.flatMap(({ routes = {} }) => Object.entries(routes));
  t.strictSame(
    endpoints,
    Object.fromEntries(defined.map(([name, { method, path }]) => [name, { method, path }])),
    "a route starts with literal `method` and `path`",
  );
  t.equal(routeNames.length, defined.length, "names are unique");
});

t.test("the inlined route index has the same endpoints and contracts", async (t) => {
  await using build = await rolldown({
    input: join(directory, "io/route-index.ts"),
    plugins: [inlineRouteIndex],
    external: (_, importer) => importer !== undefined,
    makeAbsoluteExternalsRelative: false,
  });
  const file = join(t.testdir(), "index.mjs");
  await build.write({ file });
  const inlined = await import(file);
  t.strictSame(inlined.endpoints, endpoints);
  t.strictSame(inlined.routeNames, routeNames);
  for (const name of routeNames)
    t.equal(await inlined.loadContract(name), await loadContract(name), name);
});
