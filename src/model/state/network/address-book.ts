import type { ServiceKey } from "../../../lib/index.ts";
import type { NetworkSpec } from "../../spec/index.ts";
import type { Task } from "../task.ts";
import { addressText, rangeOf } from "./address-range.ts";

/** Addresses count from the first one of the range. */
export type ServiceAddresses = {
  readonly own: number;
  /** By slot; of a service that runs on every node, by the node's id. */
  readonly places: Readonly<Record<string, number>>;
  /** Of a service that was removed: whom its last tasks may call until they have ended. */
  readonly left?: NetworkSpec;
};

/** The fixed addresses of services and of their places. */
export type AddressBook = {
  readonly range: string;
  /** Where the search for a free one begins: one that was given back is taken last. */
  readonly next: number;
  readonly services: ReadonlyMap<ServiceKey, ServiceAddresses>;
};

type Booked = { readonly addresses?: AddressBook | undefined };

/** Undefined until all machines are upgraded. */
export function serviceAddress({ addresses }: Booked, service: ServiceKey): string | undefined {
  return textOf(addresses, addresses?.services.get(service)?.own);
}

/** That of its place, which it shares with the tasks before and after it. */
export function taskAddress({ addresses }: Booked, task: Placed): string | undefined {
  const entry = addresses?.services.get(task.service);
  return textOf(addresses, entry?.places[placeOf(entry, task)]);
}

type Placed = Pick<Task, "service" | "slot" | "nodeId">;

/** Under which key of `places` a task has its address. */
export function placeOf({ places }: ServiceAddresses, { slot, nodeId }: Placed): string {
  return Object.hasOwn(places, nodeId) ? nodeId : `${slot}`;
}

function textOf(book: AddressBook | undefined, offset: number | undefined): string | undefined {
  if (book === undefined || offset === undefined) return undefined;
  return addressText(rangeOf(book.range).first + offset);
}
