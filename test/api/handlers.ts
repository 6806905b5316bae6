import { globSync } from "node:fs";
import { join } from "node:path";
import type { ResourceName, RouteName } from "../../src/api/contract/routes.ts";
import type { Handlers } from "../../src/api/server/handler.ts";
import { lazy } from "../../src/lib/lazy.ts";

/** Admin-only handlers made of plain functions, for tests of the server and of clients. */
export function fakeHandlers(
  functions: Partial<Record<RouteName, (request: never) => unknown>>,
): Partial<Handlers> {
  return Object.fromEntries(
    Object.entries(functions).map(([name, handle]) => [
      name,
      { permission: { role: "admin" }, handle },
    ]),
  );
}

const source = join(import.meta.dirname, "../../src");
const findHandlerFiles = lazy(async () => globSync("**/*-handlers.ts", { cwd: source }));

/** The handlers that all features declare, without their dependencies. */
export async function declaredHandlers(): Promise<Handlers<ResourceName, never>> {
  const files = await findHandlerFiles();
  const modules: object[] = await Promise.all(files.map((file) => import(join(source, file))));
  const tables = modules.flatMap(Object.entries).filter(([name]) => name.endsWith("Handlers"));
  return Object.assign({}, ...tables.map(([, table]) => table));
}
