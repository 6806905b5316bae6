import type { Task } from "../../src/model/state/index.ts";
import type { DiscoveryTable } from "../../src/proxy/discovery/index.ts";
import { addressOf, holdersOf } from "./address-checker.ts";
import type { Ring } from "./ring.ts";

/**
 * Checks that every proxy's discovery table maps the committed addresses to exactly the serving
 * tasks.
 */
export function whoMisleads(ring: Ring, isServing: (task: Task) => boolean): string | undefined {
  const running = ring.hosts.filter(({ state }) => state === "running");
  if (ring.agreed.addresses === undefined) {
    // The cluster may never have learned that a dead node was upgraded.
    const isDue =
      running.length === ring.agreed.nodes.size && running.every(({ rules }) => rules >= 3);
    return isDue ? "all nodes are upgraded, but there are no addresses" : undefined;
  }
  const serving = [...ring.agreed.tasks.values()].filter(
    (task) => task.desired === "running" && isServing(task),
  );
  for (const { id, proxy } of running) {
    const { names } = proxy.table;
    if (names === undefined) return `${id} has no discovery table`;
    const [wrong] = [...wrongAddresses(ring, names), ...wrongTakers(ring, names, serving)];
    if (wrong !== undefined) return `the discovery records of ${id} ${wrong}`;
  }
  return undefined;
}

function* wrongAddresses({ agreed }: Ring, { services }: DiscoveryTable): Iterable<string> {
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
  { services }: DiscoveryTable,
  serving: readonly Task[],
): Iterable<string> {
  const takers = services.flatMap(({ tasks }) => tasks.filter(({ rank }) => rank !== undefined));
  for (const { id, nodeId } of takers) {
    const engine = hosts.find((host) => host.id === nodeId)?.engine;
    // The state of a dead engine's containers is unknown.
    if (engine?.isGone !== true && engine?.lastOf(id)?.kind !== "running")
      yield `route to ${id}, which is not running`;
  }
  const reached = new Set(takers.map(({ id }) => id));
  for (const { id } of serving)
    if (!reached.has(id)) yield `do not route to ${id}, which is serving`;
}

function numberOf(address: string): number {
  return address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
}
