// The real Kubernetes clients and servers that tests and benchmarks use.

import { existsSync } from "node:fs";
import { resolve } from "node:path";

const prefix = "/var/cache/skein-test/kubernetes";

/** The path of a program that `setup:test` installed, or that is on the PATH. */
export function findKubeTool(name: string): string | undefined {
  const folders = [`${prefix}/bin`, ...(process.env["PATH"] ?? "").split(":")];
  return folders.map((folder) => resolve(folder, name)).find((path) => existsSync(path));
}

export function requireKubeTool(name: string): string {
  const path = findKubeTool(name);
  if (!path) throw new Error(`${name} was not found. Run \`npm run setup:test\`.`);
  return path;
}
