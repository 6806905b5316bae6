import type { ServiceKey } from "../../../lib/index.ts";
import type { NetworkSpec } from "../../spec/index.ts";
import type { Task } from "../task.ts";
import { numberToIpv4, parseCidr } from "./address-range.ts";

/** The virtual IP addresses of a service and its slots, as offsets into the cluster's range. */
export type ServiceAddresses = {
  readonly own: number;
  /** Addresses by slot, or by node id for a global service. */
  readonly places: Readonly<Record<string, number>>;
  /** The network settings of a removed service, which apply until its last tasks exit. */
  readonly left?: NetworkSpec;
};

/** The stable addresses of all services and their slots. */
export type AddressTable = {
  readonly range: string;
  /** Where the next allocation starts searching, so that released addresses are reused last. */
  readonly next: number;
  readonly services: ReadonlyMap<ServiceKey, ServiceAddresses>;
};

type WithAddresses = { readonly addresses?: AddressTable | undefined };

/** A service's virtual IP. Undefined until all nodes support service discovery. */
export function serviceAddress(
  { addresses }: WithAddresses,
  service: ServiceKey,
): string | undefined {
  return formatOffset(addresses, addresses?.services.get(service)?.own);
}

/** The address of a task's slot, which its predecessors and successors share. */
export function taskAddress({ addresses }: WithAddresses, task: TaskIdentity): string | undefined {
  const entry = addresses?.services.get(task.service);
  return formatOffset(addresses, entry?.places[addressSlotKey(entry, task)]);
}

type TaskIdentity = Pick<Task, "service" | "slot" | "nodeId">;

/** The key of a task's address in `places`. */
export function addressSlotKey(
  { places }: ServiceAddresses,
  { slot, nodeId }: TaskIdentity,
): string {
  return Object.hasOwn(places, nodeId) ? nodeId : `${slot}`;
}

function formatOffset(
  table: AddressTable | undefined,
  offset: number | undefined,
): string | undefined {
  if (table === undefined || offset === undefined) return undefined;
  return numberToIpv4(parseCidr(table.range).first + offset);
}
