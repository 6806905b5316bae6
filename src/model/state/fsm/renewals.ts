// Renewals are the writes that programs repeat every few seconds to show that they are alive. They
// are replicated like any other, but wake no controller, and leave no event or audit record.

import type { CommandOf } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { sameValue } from "../same-value.ts";
import type { Command } from "./command.ts";
import type { EntryMetadata } from "./command-codec.ts";

type Step = EntryMetadata & {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Command;
};

export function isRenewal(step: Step): boolean {
  const { command } = step;
  if (command.kind === "edit_pod")
    return isOwnStatusUpdate(step, command) && changesOnly(step, "podEdits");
  return (
    command.kind === "put_object" && command.isRenewal === true && changesOnly(step, "objects")
  );
}

/** Whether a pod gives new values to annotations that were added to it before, as Patroni does. */
function isOwnStatusUpdate(
  { authority, before }: Step,
  { taskId, annotations }: CommandOf<"edit_pod">,
): boolean {
  const isOwn = authority !== undefined && "taskId" in authority && authority.taskId === taskId;
  const previous = before.podEdits?.get(taskId)?.annotations ?? {};
  return isOwn && sameValue(Object.keys(previous).sort(), Object.keys(annotations).sort());
}

/** Every command runs the reconcilers of `apply`, and what those change must not go unnoticed. */
function changesOnly({ before, after }: Step, part: keyof ClusterState): boolean {
  const keys = Object.keys(after) as (keyof ClusterState)[];
  return keys.every((key) => key === "index" || key === part || before[key] === after[key]);
}
