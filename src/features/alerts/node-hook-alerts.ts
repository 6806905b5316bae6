import { findNodeHook, requestFailures } from "../../model/state/automation/added-nodes.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

/** The hook's output may hold a provider's credentials, so no alert quotes it. */
export function* detectNodeHookAlerts({ state }: AlertContext): Iterable<AlertCandidate> {
  const { backoff, requestError, releaseError } = findNodeHook(state)?.status ?? {};
  if (backoff || requestError !== undefined) {
    const why =
      backoff && requestError === undefined
        ? requestFailures[backoff.cause]
        : "its call has failed";
    yield toAlert(
      "add",
      `The node hook has added no capacity: ${why}.`,
      "Check the hook and the hosts that it boots, then set it again to retry at once.",
    );
  }
  if (releaseError !== undefined) {
    yield toAlert(
      "remove",
      "The node hook has failed to delete the host of a removed node.",
      "Fix the hook; the call is repeated until it succeeds.",
    );
  }
}

function toAlert(detail: string, cause: string, remedy: string): AlertCandidate {
  return {
    ...clusterSubject("node_hook_failed", detail),
    severity: "warning",
    tasks: 0,
    sinceMs: undefined,
    cause,
    remedy,
    actions: [commandAction("Show the hook", "skein node hook show")],
  };
}
