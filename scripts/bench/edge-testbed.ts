// Helpers that deploy and await services on the three-node cluster of the `edge` benchmark.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { defaultSocket } from "../../test/e2e/cluster-observer.ts";
import { root } from "../run.ts";
import { type ClusterTestbed, runOn } from "./cluster-testbed.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";

export const hostNumbers = [1, 2, 3] as const;

/** Builds a fast-starting static web server. Its directory serves as a complete image. */
export function buildApp(directory: string): string {
  mkdirSync(join(directory, "image"));
  const program = join(directory, "image", "app");
  const source = join(root, "test/e2e/autoscale/app.c");
  execFileSync("musl-gcc", ["-static", "-pthread", "-o", program, source]);
  return program;
}

export function createClient({ hosts }: ClusterTestbed): ApiClient {
  return createApiClient(socketTransport(hosts.pathOf(1, defaultSocket)));
}

/** Deploys a project with a single service of the same name. */
export async function up(testbed: ClusterTestbed, name: string, service: object): Promise<void> {
  const file = join(testbed.directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name, services: { [name]: service } }));
  await runOn(testbed, 1, testbed.skein, "up", "-f", file);
}

export async function down(testbed: ClusterTestbed, name: string): Promise<void> {
  await runOn(testbed, 1, testbed.skein, "down", "-n", name);
}

export async function waitForService(
  testbed: ClusterTestbed,
  name: string,
  predicate: (service: ServiceView) => unknown,
): Promise<void> {
  const check = async () => {
    const all = await createClient(testbed).call("listServices", {
      query: {},
      signal: testbed.signal,
    });
    if (!all.some((each) => each.name === name && predicate(each))) throw new Error(`${predicate}`);
  };
  await retryUntilSuccess(`Condition not met for ${name}`, check, testbed);
}

export async function waitForVoters(testbed: ClusterTestbed): Promise<void> {
  const check = async () => {
    const nodes = await createClient(testbed).call("listNodes", { signal: testbed.signal });
    const { length } = nodes.filter(({ role }) => role === "leader" || role === "voter");
    if (length < hostNumbers.length) throw new Error(`${length} voters`);
  };
  await retryUntilSuccess("Not all nodes are voters", check, testbed);
}
