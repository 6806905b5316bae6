import type { Task } from "../../src/model/state/index.ts";
import type { NameTable } from "../../src/proxy/discovery/index.ts";
import { addressOf, holdersOf } from "./address-checker.ts";
import type { Ring } from "./ring.ts";

/** Where a proxy does not lead from the agreed addresses to the tasks that serve, and to those only. */
export function whoMisleads(ring: Ring, isServing: (task: Task) => boolean): string | undefined {
  const running = ring.hosts.filter(({ state }) => state === "running");
  if (ring.agreed.addresses === undefined) {
    // Of a machine that is gone nobody may have heard that it was upgraded.
    const isDue =
      running.length === ring.agreed.nodes.size && running.every(({ rules }) => rules >= 3);
    return isDue ? "all machines are upgraded, and there are no addresses" : undefined;
  }
  const serving = [...ring.agreed.tasks.values()].filter(
    (task) => task.desired === "running" && isServing(task),
  );
  for (const { id, proxy } of running) {
    const { names } = proxy.table;
    if (names === undefined) return `${id} knows no names`;
    const [wrong] = [...wrongAddresses(ring, names), ...wrongTakers(ring, names, serving)];
    if (wrong !== undefined) return `the names of ${id} ${wrong}`;
  }
  return undefined;
}

function* wrongAddresses({ agreed }: Ring, { services }: NameTable): Iterable<string> {
  const holders = holdersOf(agreed);
  const first = numberOf(agreed.addresses?.range.split("/")[0] ?? "");
  const named = new Set(services.flatMap(({ key, isRemoved }) => (isRemoved ? [] : key)));
  for (const key of named.symmetricDifference(agreed.services)) {
    yield `${named.has(key) ? "still have" : "lack"} ${key}`;
  }
  for (const { key, address, tasks } of services) {
    if (numberOf(address) - first !== holders.get(key)) yield `have ${key} at ${address}`;
    for (const { id, address: at } of tasks) {
      const task = agreed.tasks.get(id);
      if (numberOf(at) - first !== (task && addressOf(holders, task))) yield `have ${id} at ${at}`;
    }
  }
}

function* wrongTakers(
  { hosts }: Ring,
  { services }: NameTable,
  serving: readonly Task[],
): Iterable<string> {
  const takers = services.flatMap(({ tasks }) => tasks.filter(({ rank }) => rank !== undefined));
  for (const { id, nodeId } of takers) {
    const engine = hosts.find((host) => host.id === nodeId)?.engine;
    // What has become of the containers of a dead engine nobody can tell.
    if (engine?.isGone !== true && engine?.lastOf(id)?.kind !== "running")
      yield `lead to ${id}, which does not run`;
  }
  const reached = new Set(takers.map(({ id }) => id));
  for (const { id } of serving) if (!reached.has(id)) yield `do not lead to ${id}, which serves`;
}

function numberOf(address: string): number {
  return address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
}
