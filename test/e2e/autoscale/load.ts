import { join } from "node:path";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { collect, neighbour, type TestHosts } from "../test-hosts.ts";
import type { ClientResults } from "./clients.ts";

/** Runs `clients.ts` outside the cluster against the given hosts. */
export function startClients(
  hosts: TestHosts,
  count: number,
  portAndPath: string,
  on: readonly number[],
) {
  const urls = on.map((number) => `http://${hosts.address(number)}:${portAndPath}`);
  const program = join(import.meta.dirname, "clients.ts");
  const child = hosts.open(neighbour.number, [process.execPath, program, `${count}`, ...urls]);
  return {
    input: child.stdin,
    results: collect(child).then(({ stdout }): ClientResults => JSON.parse(stdout)),
  };
}

/** Lists a service's scaling events so far. */
export async function listScalingEvents(api: ApiClient, name: string, signal: AbortSignal) {
  const query = { object: "", reason: "", limit: 1_000 };
  const { events } = await api.call("listEvents", { query, signal });
  return events.flatMap(({ object, message, time }) => {
    const [, from, to] = /^(\d+) -> (\d+) replica/.exec(message) ?? [];
    return to && object.endsWith(`/${name}`)
      ? { from: Number(from), to: Number(to), atMs: Date.parse(time) }
      : [];
  });
}
