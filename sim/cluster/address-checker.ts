// Checks that service addresses are unique, stable, allocated in order and equal on all nodes.

import type { ClusterState, Task } from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";

/** Address offsets by holder: `SERVICE` or `SERVICE#SLOT`. */
type Holders = ReadonlyMap<string, number>;

const reserved = 256;

/**
 * Checks address allocation. It reads the state as plain data, independently of the production
 * code.
 */
export class AddressChecker {
  allocated = 0;
  /** How many times allocation wrapped around the range. */
  wraps = 0;
  readonly #cluster: SimCluster;
  /** The address table of the first node to reach each index. */
  readonly #tables = new Map<number, string>();
  #checkedIndex = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  /** Called when a node reaches a state, from its log or a snapshot. */
  onState({ index, addresses }: ClusterState): void {
    const table = JSON.stringify([
      addresses?.range,
      addresses?.next,
      ...(addresses?.services ?? []),
    ]);
    if ((this.#tables.get(index) ?? table) !== table) {
      this.#cluster.reportViolation(`two nodes hold different addresses at ${index}`);
    }
    this.#tables.set(index, table);
  }

  /** Called when a node accepts an entry. */
  onEntry(before: ClusterState, after: ClusterState): void {
    if (after.index <= this.#checkedIndex) return;
    this.#checkedIndex = after.index;
    const [had, has] = [indexAddresses(before), indexAddresses(after)];
    const [violation] = [
      ...checkUnique(has),
      ...checkStable({ before, after, had, has }),
      ...checkCoverage(after, has),
      ...this.#checkOrder({ before, after, had, has }),
    ];
    if (violation !== undefined) this.#cluster.reportViolation(`at ${after.index} ${violation}`);
  }

  /** A released address must be reused last, since clients may have cached it. */
  *#checkOrder({ before, after, had, has }: Step): Iterable<string> {
    if (after.addresses === undefined) return;
    const size = 2 ** (32 - Number(after.addresses.range.split("/")[1]));
    const taken = new Set(had.values());
    const fresh = new Set(
      has.keys().flatMap((holder) => (had.has(holder) ? [] : [has.get(holder)])),
    );
    this.allocated += fresh.size;
    let cursor = before.addresses?.next ?? reserved;
    while (fresh.size > 0) {
      if (!taken.has(cursor) && !fresh.delete(cursor)) {
        return yield `address ${[...fresh].join()} was allocated although ${cursor} was next`;
      }
      cursor = cursor + 1 === size ? reserved : cursor + 1;
      if (cursor === reserved) this.wraps += 1;
    }
    if (cursor !== after.addresses.next)
      yield `the next address is ${after.addresses.next} instead of ${cursor}`;
  }
}

type Step = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly had: Holders;
  readonly has: Holders;
};

export function indexAddresses({ addresses }: ClusterState): Holders {
  const holders = new Map<string, number>();
  for (const [key, { own, places }] of addresses?.services ?? []) {
    holders.set(key, own);
    for (const [slot, address] of Object.entries(places)) holders.set(`${key}#${slot}`, address);
  }
  return holders;
}

export function findTaskAddress(
  holders: Holders,
  { service, slot, nodeId }: Task,
): number | undefined {
  return holders.get(`${service}#${nodeId}`) ?? holders.get(`${service}#${slot}`);
}

function* checkUnique(has: Holders): Iterable<string> {
  const owners = new Map<number, string>();
  for (const [holder, address] of has) {
    if (owners.has(address))
      yield `${owners.get(address)} and ${holder} both have address ${address}`;
    owners.set(address, holder);
  }
}

function* checkStable({ before, after, had, has }: Step): Iterable<string> {
  for (const [holder, address] of had) {
    const now = has.get(holder);
    if (now === address || (now === undefined && !keepsAddress(holder, after))) continue;
    yield `the address of ${holder} changed from ${address} to ${now ?? "none"}`;
  }
  for (const task of after.tasks.values()) {
    if (task.result !== undefined || !before.tasks.has(task.id)) continue;
    if (hasChangedMode(task, had, after)) continue;
    const [was, now] = [findTaskAddress(had, task), findTaskAddress(has, task)];
    if (was !== undefined && was !== now)
      yield `the address of ${task.id} of ${task.service} changed from ${was} to ${now ?? "none"}`;
  }
}

/**
 * Whether the service switched between global and slot-based modes, which reallocates its task
 * addresses.
 */
function hasChangedMode(
  { service, nodeId }: Task,
  had: Holders,
  { services }: ClusterState,
): boolean {
  const mode = services.get(service)?.spec.mode.kind;
  return mode !== undefined && mode.startsWith("global") !== had.has(`${service}#${nodeId}`);
}

/** Whether the holder keeps its address even without a task. */
function keepsAddress(holder: string, { services, nodes }: ClusterState): boolean {
  const [key, slot] = holder.split("#");
  const mode = services.entries().find(([each]) => each === key)?.[1].spec.mode.kind;
  if (slot === undefined) return mode !== undefined;
  if (mode === "global") return nodes.keys().some((node) => node === slot);
  return mode === "replicated" && Number(slot) > 0;
}

function* checkCoverage(state: ClusterState, has: Holders): Iterable<string> {
  if ((state.rules ?? 1) < 3) {
    if (state.addresses !== undefined)
      yield "addresses were allocated before all members support them";
    return;
  }
  const used = new Set<number | undefined>();
  for (const key of state.services.keys()) if (!has.has(key)) yield `${key} has no address`;
  for (const task of state.tasks.values()) {
    const address = findTaskAddress(has, task);
    const isActive = task.result === undefined;
    if (isActive) used.add(address);
    if (isActive && task.desired === "running" && address === undefined)
      yield `${task.id} of ${task.service} has no address`;
  }
  yield* checkLeaks(state, has, used);
}

/** A removed service keeps its addresses until its last task is deleted. */
function* checkLeaks(
  state: ClusterState,
  has: Holders,
  used: ReadonlySet<unknown>,
): Iterable<string> {
  const ending = new Set<unknown>(state.tasks.values().map(({ service }) => service)).difference(
    state.services,
  );
  for (const [holder, address] of has) {
    if (used.has(address) || ending.has(holder.split("#")[0]) || keepsAddress(holder, state))
      continue;
    yield `${holder} no longer exists but keeps address ${address}`;
  }
}
