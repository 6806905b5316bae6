import { nodeId, type ServiceKey } from "../../../lib/index.ts";
import { countIndex } from "../../../lib/map-index.ts";
import { editMap, pickEntries } from "../../../lib/persistent-map.ts";
import { isJobMode, runsPerNode, type ServiceSpec } from "../../spec/index.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import { servicesChangedInState } from "../changed-services.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Frontend } from "../frontends/frontend.ts";
import {
  defaultAddressRange,
  ipv4ToNumber,
  numberToIpv4,
  parseCidr,
  reservedAddresses,
} from "../network/address-range.ts";
import type { AddressTable, ServiceAddresses } from "../network/address-table.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { maxReplicasOf } from "../scaling.ts";
import type { Task } from "../task.ts";
import { inCreationOrder, tasksOf } from "../task-indexes.ts";
import type { Command } from "./command.ts";

/**
 * A state in which a table is known to lack no address. Only services that differ from that state
 * need a visit. Visiting all of them, as after a snapshot restore, gives the same result.
 */
const completeFor = new WeakMap<AddressTable, ClusterState>();

const takenAddresses = countIndex(({ own, places }: ServiceAddresses) => [
  own,
  ...Object.values(places),
]);
const frontendAddresses = countIndex(({ record }: Frontend) => [
  ipv4ToNumber(record.address ?? ""),
]);

/**
 * Allocates virtual IP addresses after every command: new services and slots get the next free
 * ones, and permanently removed ones release theirs. An allocated address never changes.
 */
export function reconcileAddresses(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state } = applied;
  if (applied.outcome.kind !== "accepted") return applied;
  const isSame =
    !alwaysAllocates(command) &&
    (["services", "tasks", "nodes"] as const).every((field) => state[field] === before[field]);
  if (isSame && state.addresses !== undefined) return applied;

  const table = state.addresses ?? createTable(command);
  const allocator = new AddressAllocator(table, state);
  const changed = servicesToAllocate(table, state);
  const draft = editMap(table.services);
  for (const key of changed) {
    const entry = table.services.get(key);
    if (entry === undefined || state.services.has(key)) continue;
    // A removed service keeps its addresses while it may still have a running task.
    if (tasksOf(state, key).length === 0) draft.delete(key);
    else if (!entry.left)
      draft.set(key, { ...entry, left: before.services.get(key)?.spec.network ?? {} });
  }
  for (const [key, { spec }] of pickEntries(state.services, changed)) {
    const missing = allocator.missing;
    const entry = allocateEntry(table.services.get(key), {
      spec,
      tasks: inCreationOrder(state, tasksOf(state, key)),
      state,
      allocator,
    });
    if (entry !== undefined) draft.set(key, entry);
    // Only user commands are rejected. Automatic changes proceed, and get addresses as they become
    // free.
    const isUserCommand = command.kind === "put_services" || command.kind === "scale_service";
    if (isUserCommand && allocator.missing > missing && spec !== before.services.get(key)?.spec) {
      const message = `Address range ${table.range} has too few free addresses for ${key} and its replicas. Reduce the replica count or remove services: each keeps an address for every replica that it ever had.`;
      return rejected({ ...before, index: state.index }, "quota_exceeded", message);
    }
  }
  const entries = draft.finish();
  const mayReorder = state.services !== completeFor.get(table)?.services;
  const services = mayReorder ? inStoredOrder(entries, state) : entries;
  const isUnchanged = services === table.services && allocator.next === table.next;
  const addresses = isUnchanged ? table : { ...table, next: allocator.next, services };
  const after = { ...state, addresses };
  if (allocator.missing === 0) completeFor.set(addresses, after);
  else completeFor.delete(addresses);
  return { ...applied, state: after };
}

/** Allocates an address for a frontend, whose record then holds it. Undefined if none is free. */
export function allocateAddress(state: ClusterState) {
  const table = state.addresses;
  if (table === undefined) return undefined;
  const allocator = new AddressAllocator(table, state);
  const offset = allocator.allocate();
  if (offset === undefined) return undefined;
  const addresses = { ...table, next: allocator.next };
  const complete = completeFor.get(table);
  if (complete !== undefined) completeFor.set(addresses, complete);
  return {
    state: { ...state, addresses },
    address: numberToIpv4(parseCidr(table.range).first + offset),
  };
}

export function isAddressFree(state: ClusterState, address: string): boolean {
  const table = state.addresses;
  if (table === undefined) return false;
  const { first, size } = parseCidr(table.range);
  const offset = ipv4ToNumber(address) - first;
  return (
    offset >= reservedAddresses &&
    offset < size &&
    !new AddressAllocator(table, state).isTaken(offset)
  );
}

/** Whether a command hands freed addresses to waiting slots even if it changes nothing else. */
function alwaysAllocates(command: Command): boolean {
  switch (command.kind) {
    case "put_services":
    case "scale_service":
    case "remove_services":
    case "remove_namespace":
    case "update_tasks":
    case "recover":
      return true;
    default:
      return command.kind === "put_value" && !command.isStaged;
  }
}

/** Returns the services whose entries may differ from those in the table. */
function servicesToAllocate(table: AddressTable, state: ClusterState): ReadonlySet<ServiceKey> {
  const base = completeFor.get(table);
  if (base === undefined) return new Set([...table.services.keys(), ...state.services.keys()]);
  const changed = servicesChangedInState(base, state);
  if (base.nodes === state.nodes) return changed;
  for (const [key, { spec }] of state.services) if (runsPerNode(spec.mode)) changed.add(key);
  return changed;
}

function createTable(command: Command): AddressTable {
  const requested = "addressRange" in command ? command.addressRange : undefined;
  return { range: requested ?? defaultAddressRange, next: reservedAddresses, services: new Map() };
}

/** The state digest covers the order: removed services first, then the others in their own order. */
function inStoredOrder(entries: AddressTable["services"], { services }: ClusterState) {
  const keys = [...entries.keys()];
  const removed = keys.filter((key) => !services.has(key));
  const order = [...removed, ...services.keys().filter((key) => entries.has(key))];
  if (order.every((key, i) => key === keys[i])) return entries;
  const draft = editMap(entries);
  for (const key of order) {
    const entry = entries.get(key);
    if (entry !== undefined) draft.delete(key).set(key, entry);
  }
  return draft.finish();
}

type AllocationRequest = {
  readonly spec: ServiceSpec;
  readonly tasks: readonly Task[];
  readonly state: ClusterState;
  readonly allocator: AddressAllocator;
};

function allocateEntry(
  known: ServiceAddresses | undefined,
  request: AllocationRequest,
): ServiceAddresses | undefined {
  const { spec, state, allocator } = request;
  const own = known?.own ?? allocator.allocate();
  if (own === undefined) return undefined;
  const isKept = (slot: string) =>
    !isJobMode(spec.mode) &&
    (runsPerNode(spec.mode) ? state.nodes.has(nodeId(slot)) : /^\d+$/.test(slot));
  const previous = known?.places ?? {};
  const places = Object.fromEntries(Object.entries(previous).filter(([slot]) => isKept(slot)));
  for (const slot of slotsNeedingAddress(request)) {
    const address = places[slot] ?? previous[slot] ?? allocator.allocate();
    if (address !== undefined) places[slot] = address;
    else if (spec.mode.kind === "replicated") break;
  }
  const entry = { own, places };
  // Key order counts, as it does in the state digest.
  return JSON.stringify(entry) === JSON.stringify(known) ? known : entry;
}

/**
 * Yields the slots that need an address. A job may have more slots than there are addresses, so
 * only its active ones count.
 */
function* slotsNeedingAddress({ spec, tasks }: AllocationRequest): Iterable<string> {
  for (let slot = 1; slot <= maxReplicasOf(spec); slot += 1) yield `${slot}`;
  for (const task of tasks) {
    if (task.result === undefined) yield runsPerNode(spec.mode) ? task.nodeId : `${task.slot}`;
  }
}

/** Allocates free addresses round-robin. */
class AddressAllocator {
  next: number;
  /** The number of failed allocations. */
  missing = 0;
  readonly #table: AddressTable;
  readonly #state: ClusterState;
  readonly #first: number;
  readonly #size: number;
  readonly #allocated = new Set<number>();

  constructor(table: AddressTable, state: ClusterState) {
    this.#state = state;
    this.#first = parseCidr(table.range).first;
    this.#table = table;
    this.#size = parseCidr(table.range).size;
    this.next = table.next;
  }

  isTaken(offset: number): boolean {
    return (
      takenAddresses(this.#table.services).has(offset) ||
      frontendAddresses(recordsOf(this.#state, "frontend")).has(this.#first + offset)
    );
  }

  allocate(): number | undefined {
    const taken =
      takenAddresses(this.#table.services).size + recordsOf(this.#state, "frontend").size;
    if (taken + this.#allocated.size >= this.#size - reservedAddresses) {
      this.missing += 1;
      return undefined;
    }
    for (;;) {
      const address = this.next;
      this.next = address + 1 < this.#size ? address + 1 : reservedAddresses;
      if (this.isTaken(address) || this.#allocated.has(address)) continue;
      this.#allocated.add(address);
      return address;
    }
  }
}
