import type { TaskId } from "../../lib/index.ts";
import type { NodeRoute, Protocol } from "./name-table.ts";

/** What one node asks of another for a connection, or for a flow of datagrams. */
export type Call = {
  readonly protocol: Protocol;
  /** The fixed address that was called, its port, and the task that was chosen. */
  readonly to: string;
  readonly port: number;
  readonly task: TaskId;
  readonly caller: Caller;
};

export type Caller =
  /** With its fixed address. */
  | { readonly kind: "task"; readonly task: TaskId; readonly address: string }
  /** A program of the calling machine. */
  | { readonly kind: "machine" }
  /** Anybody, at a published port. */
  | { readonly kind: "outside" };

/** Where a call ends, on the machine of the task that takes it. */
export type Destination = {
  readonly address: string;
  readonly port: number;
  /** The address to connect from, which the task sees; absent: the machine's own. */
  readonly from?: string | undefined;
};

export type Way =
  | ({ readonly kind: "local" } & Destination)
  | { readonly kind: "node"; readonly node: NodeRoute; readonly call: Call };

export type CallFailure =
  /** A rule forbids it. */
  | "refused"
  /** The task is not there, or takes no connection. */
  | "absent"
  /** Its node does not answer. */
  | "unreachable";
