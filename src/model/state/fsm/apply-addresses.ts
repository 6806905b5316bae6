import { nodeId, type ServiceKey } from "../../../lib/index.ts";
import { isJobMode, runsPerNode, type ServiceSpec } from "../../spec/index.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { defaultAddressRange, parseCidr, reservedAddresses } from "../network/address-range.ts";
import type { AddressTable, ServiceAddresses } from "../network/address-table.ts";
import { maxReplicasOf } from "../scaling.ts";
import type { Task } from "../task.ts";
import { clusterVersionOf, discoveryMinVersion } from "./cluster-version.ts";
import type { Command } from "./command.ts";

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
  if (applied.outcome.kind !== "accepted" || clusterVersionOf(state) < discoveryMinVersion)
    return applied;
  const isSame = (["services", "tasks", "nodes"] as const).every(
    (field) => state[field] === before[field],
  );
  if (isSame && state.addresses !== undefined) return applied;

  const table = state.addresses ?? createTable(command);
  const allocator = new AddressAllocator(table);
  const tasks = Map.groupBy(state.tasks.values(), ({ service }) => service);
  const services = new Map(lingeringEntries(table, { before, state, tasks }));
  for (const [key, { spec }] of state.services) {
    const missing = allocator.missing;
    const entry = allocateEntry(table.services.get(key), {
      spec,
      tasks: tasks.get(key) ?? [],
      state,
      allocator,
    });
    if (entry !== undefined) services.set(key, entry);
    // Only user commands are rejected. Automatic changes proceed, and get addresses as they become
    // free.
    const isUserCommand = command.kind === "put_services" || command.kind === "scale_service";
    if (isUserCommand && allocator.missing > missing && spec !== before.services.get(key)?.spec) {
      const message = `Address range ${table.range} has too few free addresses for ${key} and its replicas. Reduce the replica count or remove services: each keeps an address for every replica that it ever had.`;
      return rejected({ ...before, index: state.index }, "quota_exceeded", message);
    }
  }
  return {
    ...applied,
    state: { ...state, addresses: { ...table, next: allocator.next, services } },
  };
}

function createTable(command: Command): AddressTable {
  const requested = "addressRange" in command ? command.addressRange : undefined;
  return { range: requested ?? defaultAddressRange, next: reservedAddresses, services: new Map() };
}

/** Yields the entries of removed services that may still have a running task. */
function* lingeringEntries(
  table: AddressTable,
  inputs: {
    readonly before: ClusterState;
    readonly state: ClusterState;
    readonly tasks: ReadonlyMap<ServiceKey, unknown>;
  },
): Iterable<[ServiceKey, ServiceAddresses]> {
  for (const [key, entry] of table.services) {
    if (inputs.state.services.has(key) || !inputs.tasks.has(key)) continue;
    yield [
      key,
      { ...entry, left: entry.left ?? inputs.before.services.get(key)?.spec.network ?? {} },
    ];
  }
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
  return { own, places };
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
  readonly #size: number;
  #taken: Set<number> | undefined;

  constructor(table: AddressTable) {
    this.#table = table;
    this.#size = parseCidr(table.range).size;
    this.next = table.next;
  }

  allocate(): number | undefined {
    this.#taken ??= new Set(
      this.#table.services.values().flatMap(({ own, places }) => [own, ...Object.values(places)]),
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
