import type { PendingReason, TaskFailure } from "../schemas.ts";
import { parseLegacyFailure, parseLegacyHealth } from "./failures.ts";
import { parseLegacyPending } from "./pending.ts";
import { decodeStoredFailure } from "./state.ts";

type Causes = {
  readonly failure?: TaskFailure | undefined;
  readonly pending?: PendingReason | undefined;
};
type Event = Causes & { readonly reason: string; readonly message: string };

/** Adds `failure` or `pending` to a journaled event that may predate them. */
export function upgradeEvent<Item extends Event>(event: Item): Item {
  const { reason, message } = event;
  if (event.failure !== undefined || event.pending !== undefined) return event;
  if (reason === "Pending" || reason === "BackingOff") {
    return { ...event, pending: parseLegacyPending(message) };
  }
  const failure = parseQuotedFailure(event);
  return failure === undefined ? event : { ...event, failure };
}

function parseQuotedFailure({ reason, message }: Event): TaskFailure | undefined {
  switch (reason) {
    case "Restarted":
    case "StartFailed":
    case "Failed":
    case "HookFailed":
      return parseLegacyFailure(
        message.replace(/(?: \(exit code \d+\))?(?: (?:Restart|Attempt) \d+, [^,]*)?$/, ""),
      );
    case "Unhealthy":
      return parseLegacyHealth(message);
    case "Stopping":
      return decodeStoredFailure(message);
    case "RunFailed":
      return decodeStoredFailure(message.replace(/^Run \d+: /, ""));
    case "RolledBack":
    case "RolloutPaused":
      return decodeStoredFailure(
        message
          .replace(/^Revision \d+ (?:failed|goes no further): (?:its new tasks failed\.|\S+: )/, "")
          .replace(/ Revision \d+ is revision \d+ again\.$/, ""),
      );
    default:
      return undefined;
  }
}
