import type { Task } from "../../src/model/state/index.ts";
import type { DiscoveryTable } from "../../src/proxy/discovery/index.ts";
import { flattenTable } from "../../src/proxy/table/indexed-table.ts";
import { findTaskAddress, indexAddresses } from "./address-checker.ts";
import type { SimCluster } from "./cluster.ts";

/**
 * Checks that every proxy's discovery table maps the committed addresses to exactly the serving
 * tasks.
 */
export function checkDiscoveryTables(
  cluster: SimCluster,
  isServing: (task: Task) => boolean,
): string | undefined {
  const running = cluster.hosts.filter(({ state }) => state === "running");
  if (cluster.committed.addresses === undefined) return "the cluster has no addresses";
  const serving = [...cluster.committed.tasks.values()].filter(
    (task) => task.desired === "running" && isServing(task),
  );
  for (const { id, proxy } of running) {
    const { names } = flattenTable(proxy.table);
    if (names === undefined) return `${id} has no discovery table`;
    const [problem] = [
      ...checkAddresses(cluster, names),
      ...checkBackends(cluster, names, serving),
    ];
    if (problem !== undefined) return `the discovery records of ${id} ${problem}`;
  }
  return undefined;
}

function* checkAddresses(
  { committed }: SimCluster,
  { services }: DiscoveryTable,
): Iterable<string> {
  const holders = indexAddresses(committed);
  const first = ipv4ToNumber(committed.addresses?.range.split("/")[0] ?? "");
  const named = new Set(services.flatMap(({ key, isRemoved }) => (isRemoved ? [] : key)));
  for (const key of named.symmetricDifference(committed.services)) {
    yield `${named.has(key) ? "still have" : "lack"} ${key}`;
  }
  for (const { key, address, tasks } of services) {
    if (ipv4ToNumber(address) - first !== holders.get(key)) yield `have ${key} at ${address}`;
    for (const { id, address: at } of tasks) {
      const task = committed.tasks.get(id);
      if (ipv4ToNumber(at) - first !== (task && findTaskAddress(holders, task)))
        yield `have ${id} at ${at}`;
    }
  }
}

function* checkBackends(
  { hosts }: SimCluster,
  { services }: DiscoveryTable,
  serving: readonly Task[],
): Iterable<string> {
  const backends = services.flatMap(({ tasks }) => tasks.filter(({ rank }) => rank !== undefined));
  for (const { id, nodeId } of backends) {
    const engine = hosts.find((host) => host.id === nodeId)?.engine;
    // The state of a dead engine's containers is unknown.
    if (engine?.isGone !== true && engine?.latestState(id)?.kind !== "running")
      yield `route to ${id}, which is not running`;
  }
  const reached = new Set(backends.map(({ id }) => id));
  for (const { id } of serving)
    if (!reached.has(id)) yield `do not route to ${id}, which is serving`;
}

function ipv4ToNumber(address: string): number {
  return address.split(".").reduce((sum, byte) => sum * 256 + Number(byte), 0);
}
