import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { RouteEndpoint } from "../route-contract.ts";

export type ScannedRoute = RouteEndpoint & { readonly name: string; readonly file: string };

const routeHead = /^ +(\w+): \{\s*method: "(\w+)",\s*path: "([^"]+)"/gm;

/** Finds the routes in the source text of the contract files, without loading zod or a schema. */
export function scanRoutes(directory: string): readonly ScannedRoute[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(".ts"))
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
    .flatMap((file) =>
      [...readFileSync(file, "utf8").matchAll(routeHead)].map(
        ([, name, method, path]) => ({ name, method, path, file }) as ScannedRoute,
      ),
    );
}
