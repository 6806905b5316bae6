import { nodeId, type ServiceKey } from "../../../lib/index.ts";
import { isJobMode, runsPerNode, type ServiceSpec } from "../../spec/index.ts";
import { type Applied, rejected } from "../applied.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { AddressBook, ServiceAddresses } from "../network/address-book.ts";
import { defaultAddressRange, rangeOf, reservedAddresses } from "../network/address-range.ts";
import { mostReplicas } from "../scaling.ts";
import type { Task } from "../task.ts";
import type { Command } from "./command.ts";
import { namesRules, rulesOf } from "./rules.ts";

/**
 * Allocates virtual IP addresses after every command: new services and slots get the next free
 * ones, and permanently removed ones release theirs. An allocated address never changes.
 */
export function withAddresses(before: ClusterState, command: Command, applied: Applied): Applied {
  const { state } = applied;
  if (applied.outcome.kind !== "accepted" || rulesOf(state) < namesRules) return applied;
  const isSame = (["services", "tasks", "nodes"] as const).every((of) => state[of] === before[of]);
  if (isSame && state.addresses !== undefined) return applied;

  const book = state.addresses ?? newBook(command);
  const supply = new Supply(book);
  const tasks = Map.groupBy(state.tasks.values(), ({ service }) => service);
  const services = new Map(leftOver(book, { before, state, tasks }));
  for (const [key, { spec }] of state.services) {
    const missing = supply.missing;
    const entry = entryOf(book.services.get(key), {
      spec,
      tasks: tasks.get(key) ?? [],
      state,
      supply,
    });
    if (entry !== undefined) services.set(key, entry);
    // Only user commands are rejected. Automatic changes proceed, and get addresses as they become
    // free.
    const isAsked = command.kind === "put_services" || command.kind === "scale_service";
    if (isAsked && supply.missing > missing && spec !== before.services.get(key)?.spec) {
      const message = `Address range ${book.range} has too few free addresses for ${key} and its replicas. Reduce the replica count or remove services: each keeps an address for every replica that it ever had.`;
      return rejected({ ...before, index: state.index }, "quota_exceeded", message);
    }
  }
  return { ...applied, state: { ...state, addresses: { ...book, next: supply.next, services } } };
}

function newBook(command: Command): AddressBook {
  const asked = "addressRange" in command ? command.addressRange : undefined;
  return { range: asked ?? defaultAddressRange, next: reservedAddresses, services: new Map() };
}

/** Yields the entries of removed services that may still have a running task. */
function* leftOver(
  book: AddressBook,
  facts: {
    readonly before: ClusterState;
    readonly state: ClusterState;
    readonly tasks: ReadonlyMap<ServiceKey, unknown>;
  },
): Iterable<[ServiceKey, ServiceAddresses]> {
  for (const [key, entry] of book.services) {
    if (facts.state.services.has(key) || !facts.tasks.has(key)) continue;
    yield [
      key,
      { ...entry, left: entry.left ?? facts.before.services.get(key)?.spec.network ?? {} },
    ];
  }
}

type Wants = {
  readonly spec: ServiceSpec;
  readonly tasks: readonly Task[];
  readonly state: ClusterState;
  readonly supply: Supply;
};

function entryOf(known: ServiceAddresses | undefined, wants: Wants): ServiceAddresses | undefined {
  const { spec, state, supply } = wants;
  const own = known?.own ?? supply.take();
  if (own === undefined) return undefined;
  const isKept = (place: string) =>
    !isJobMode(spec.mode) &&
    (runsPerNode(spec.mode) ? state.nodes.has(nodeId(place)) : /^\d+$/.test(place));
  const had = known?.places ?? {};
  const places = Object.fromEntries(Object.entries(had).filter(([place]) => isKept(place)));
  for (const place of wantedPlaces(wants)) {
    const address = places[place] ?? had[place] ?? supply.take();
    if (address !== undefined) places[place] = address;
    else if (spec.mode.kind === "replicated") break;
  }
  return { own, places };
}

/**
 * Yields the slots that need an address. A job may have more slots than there are addresses, so
 * only its active ones count.
 */
function* wantedPlaces({ spec, tasks }: Wants): Iterable<string> {
  for (let slot = 1; slot <= mostReplicas(spec); slot += 1) yield `${slot}`;
  for (const task of tasks) {
    if (task.result === undefined) yield runsPerNode(spec.mode) ? task.nodeId : `${task.slot}`;
  }
}

/** Allocates free addresses round-robin. */
class Supply {
  next: number;
  /** The number of failed allocations. */
  missing = 0;
  readonly #book: AddressBook;
  readonly #size: number;
  #taken: Set<number> | undefined;

  constructor(book: AddressBook) {
    this.#book = book;
    this.#size = rangeOf(book.range).size;
    this.next = book.next;
  }

  take(): number | undefined {
    this.#taken ??= new Set(
      this.#book.services.values().flatMap(({ own, places }) => [own, ...Object.values(places)]),
    );
    if (this.#taken.size >= this.#size - reservedAddresses) {
      this.missing += 1;
      return undefined;
    }
    for (;;) {
      const address = this.next;
      this.next = address + 1 < this.#size ? address + 1 : reservedAddresses;
      if (this.#taken.has(address)) continue;
      this.#taken.add(address);
      return address;
    }
  }
}
