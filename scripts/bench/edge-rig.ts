// Helpers that deploy and await services on the three-node cluster of the `edge` benchmark.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { defaultSocket } from "../../test/e2e/watch.ts";
import { root } from "../run.ts";
import { type NamesRig, runOn } from "./names-rig.ts";
import { untilWorks } from "./orchestrate-sides.ts";

export const numbers = [1, 2, 3] as const;

/** Builds a fast-starting static web server. Its directory serves as a complete image. */
export function buildApp(directory: string): string {
  mkdirSync(join(directory, "image"));
  const program = join(directory, "image", "app");
  const source = join(root, "test/e2e/autoscale/app.c");
  execFileSync("musl-gcc", ["-static", "-pthread", "-o", program, source]);
  return program;
}

export function apiOf({ machines }: NamesRig): ApiClient {
  return createApiClient(socketTransport(machines.pathOf(1, defaultSocket)));
}

/** Deploys a project with a single service of the same name. */
export async function up(rig: NamesRig, name: string, service: object): Promise<void> {
  const file = join(rig.directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name, services: { [name]: service } }));
  await runOn(rig, 1, rig.skein, "up", "-f", file);
}

export async function down(rig: NamesRig, name: string): Promise<void> {
  await runOn(rig, 1, rig.skein, "down", "-n", name);
}

export async function untilService(
  rig: NamesRig,
  name: string,
  holds: (service: ServiceView) => unknown,
): Promise<void> {
  const look = async () => {
    const all = await apiOf(rig).call("listServices", { query: {}, signal: rig.signal });
    if (!all.some((each) => each.name === name && holds(each))) throw new Error(`${holds}`);
  };
  await untilWorks(`Condition not met for ${name}`, look, rig);
}

export async function untilWhole(rig: NamesRig): Promise<void> {
  const look = async () => {
    const nodes = await apiOf(rig).call("listNodes", { signal: rig.signal });
    const { length } = nodes.filter(({ role }) => role === "leader" || role === "voter");
    if (length < numbers.length) throw new Error(`${length} voters`);
  };
  await untilWorks("Not all nodes are voters", look, rig);
}
