import { join } from "node:path";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { collect, type Machines, neighbour } from "../machines.ts";
import type { Tally } from "./clients.ts";

/** Runs `clients.ts` outside the cluster against the given hosts. */
export function startClients(
  machines: Machines,
  count: number,
  place: string,
  on: readonly number[],
) {
  const urls = on.map((number) => `http://${machines.address(number)}:${place}`);
  const program = join(import.meta.dirname, "clients.ts");
  const child = machines.open(neighbour.number, [process.execPath, program, `${count}`, ...urls]);
  return {
    input: child.stdin,
    tally: collect(child).then(({ stdout }): Tally => JSON.parse(stdout)),
  };
}

/** Lists a service's scaling events so far. */
export async function stepsOf(api: ApiClient, name: string, signal: AbortSignal) {
  const query = { object: "", reason: "", limit: 1_000 };
  const { events } = await api.call("listEvents", { query, signal });
  return events.flatMap(({ object, message, time }) => {
    const [, from, to] = /^(\d+) -> (\d+) replica/.exec(message) ?? [];
    return to && object.endsWith(`/${name}`)
      ? { from: Number(from), to: Number(to), atMs: Date.parse(time) }
      : [];
  });
}
