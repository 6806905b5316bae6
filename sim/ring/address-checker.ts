// Checks that service addresses are unique, stable, allocated in order and equal on all nodes.

import type { ClusterState, Task } from "../../src/model/state/index.ts";
import type { Ring } from "./ring.ts";

/** Address offsets by holder: `SERVICE` or `SERVICE#SLOT`. */
type Holders = ReadonlyMap<string, number>;

const reserved = 256;

/**
 * Checks address allocation. It reads the state as plain data, independently of the production
 * code.
 */
export class AddressChecker {
  given = 0;
  /** How many times allocation wrapped around the range. */
  wraps = 0;
  readonly #ring: Ring;
  /** The address table of the first node to reach each index. */
  readonly #books = new Map<number, string>();
  #checkedIndex = 0;

  constructor(ring: Ring) {
    this.#ring = ring;
  }

  /** Called when a node reaches a state, from its log or a snapshot. */
  take({ index, addresses }: ClusterState): void {
    const book = JSON.stringify([
      addresses?.range,
      addresses?.next,
      ...(addresses?.services ?? []),
    ]);
    if ((this.#books.get(index) ?? book) !== book) {
      this.#ring.violated(`two nodes hold different addresses at ${index}`);
    }
    this.#books.set(index, book);
  }

  /** Called when a node accepts an entry. */
  step(before: ClusterState, after: ClusterState): void {
    if (after.index <= this.#checkedIndex) return;
    this.#checkedIndex = after.index;
    const [had, has] = [holdersOf(before), holdersOf(after)];
    const [wrong] = [
      ...shared(has),
      ...changed({ before, after, had, has }),
      ...lackingOrLeft(after, has),
      ...this.#outOfTurn({ before, after, had, has }),
    ];
    if (wrong !== undefined) this.#ring.violated(`at ${after.index} ${wrong}`);
  }

  /** A released address must be reused last, since clients may have cached it. */
  *#outOfTurn({ before, after, had, has }: Step): Iterable<string> {
    if (after.addresses === undefined) return;
    const size = 2 ** (32 - Number(after.addresses.range.split("/")[1]));
    const taken = new Set(had.values());
    const fresh = new Set(
      has.keys().flatMap((holder) => (had.has(holder) ? [] : [has.get(holder)])),
    );
    this.given += fresh.size;
    let turn = before.addresses?.next ?? reserved;
    while (fresh.size > 0) {
      if (!taken.has(turn) && !fresh.delete(turn)) {
        return yield `address ${[...fresh].join()} was allocated although ${turn} was next`;
      }
      turn = turn + 1 === size ? reserved : turn + 1;
      if (turn === reserved) this.wraps += 1;
    }
    if (turn !== after.addresses.next)
      yield `the next address is ${after.addresses.next} instead of ${turn}`;
  }
}

type Step = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly had: Holders;
  readonly has: Holders;
};

export function holdersOf({ addresses }: ClusterState): Holders {
  const holders = new Map<string, number>();
  for (const [key, { own, places }] of addresses?.services ?? []) {
    holders.set(key, own);
    for (const [place, address] of Object.entries(places)) holders.set(`${key}#${place}`, address);
  }
  return holders;
}

export function addressOf(holders: Holders, { service, slot, nodeId }: Task): number | undefined {
  return holders.get(`${service}#${nodeId}`) ?? holders.get(`${service}#${slot}`);
}

function* shared(has: Holders): Iterable<string> {
  const owners = new Map<number, string>();
  for (const [holder, address] of has) {
    if (owners.has(address))
      yield `${owners.get(address)} and ${holder} both have address ${address}`;
    owners.set(address, holder);
  }
}

function* changed({ before, after, had, has }: Step): Iterable<string> {
  for (const [holder, address] of had) {
    const now = has.get(holder);
    if (now === address || (now === undefined && !isOwed(holder, after))) continue;
    yield `the address of ${holder} changed from ${address} to ${now ?? "none"}`;
  }
  for (const task of after.tasks.values()) {
    if (task.result !== undefined || !before.tasks.has(task.id)) continue;
    if (isOtherKind(task, had, after)) continue;
    const [was, now] = [addressOf(had, task), addressOf(has, task)];
    if (was !== undefined && was !== now)
      yield `the address of ${task.id} of ${task.service} changed from ${was} to ${now ?? "none"}`;
  }
}

/**
 * Whether the service switched between global and slot-based modes, which reallocates its task
 * addresses.
 */
function isOtherKind({ service, nodeId }: Task, had: Holders, { services }: ClusterState): boolean {
  const mode = services.get(service)?.spec.mode.kind;
  return mode !== undefined && mode.startsWith("global") !== had.has(`${service}#${nodeId}`);
}

/** Whether the holder keeps its address even without a task. */
function isOwed(holder: string, { services, nodes }: ClusterState): boolean {
  const [key, place] = holder.split("#");
  const mode = services.entries().find(([each]) => each === key)?.[1].spec.mode.kind;
  if (place === undefined) return mode !== undefined;
  if (mode === "global") return nodes.keys().some((node) => node === place);
  return mode === "replicated" && Number(place) > 0;
}

function* lackingOrLeft(state: ClusterState, has: Holders): Iterable<string> {
  if ((state.rules ?? 1) < 3) {
    if (state.addresses !== undefined)
      yield "addresses were allocated before all members support them";
    return;
  }
  const used = new Set<number | undefined>();
  for (const key of state.services.keys()) if (!has.has(key)) yield `${key} has no address`;
  for (const task of state.tasks.values()) {
    const address = addressOf(has, task);
    const isAtWork = task.result === undefined;
    if (isAtWork) used.add(address);
    if (isAtWork && task.desired === "running" && address === undefined)
      yield `${task.id} of ${task.service} has no address`;
  }
  yield* leftBehind(state, has, used);
}

/** A removed service keeps its addresses until its last task is deleted. */
function* leftBehind(
  state: ClusterState,
  has: Holders,
  used: ReadonlySet<unknown>,
): Iterable<string> {
  const ending = new Set<unknown>(state.tasks.values().map(({ service }) => service)).difference(
    state.services,
  );
  for (const [holder, address] of has) {
    if (used.has(address) || ending.has(holder.split("#")[0]) || isOwed(holder, state)) continue;
    yield `${holder} no longer exists but keeps address ${address}`;
  }
}
