// The dependencies of the notification loops, which the simulator also provides.

import type { Abortable } from "../../lib/index.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import type { NodeContext } from "../../node/context.ts";
import type { Notification } from "./format.ts";

export type Receiver = Automation<"receiver">;

export type NotifierDeps = Pick<
  NodeContext,
  "self" | "state" | "observations" | "isLeader" | "submit" | "clock" | "logger"
> & {
  readonly raft: Pick<NodeContext["raft"], "status" | "barrier">;
  /** @throws an error whose message is a clause without credentials. */
  readonly send: (to: Receiver, notification: Notification, options: Abortable) => Promise<void>;
};
