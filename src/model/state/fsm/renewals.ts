// Renewals are the writes that programs repeat every few seconds to show that they are alive. They
// are replicated like any other, but wake no controller, and leave no event or audit record.

import type { ClusterState } from "../cluster-state.ts";
import type { Command } from "./command.ts";
import type { EntryMetadata } from "./command-codec.ts";

type Step = EntryMetadata & {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Command;
};

export function isRenewal(step: Step): boolean {
  const { command } = step;
  return (
    command.kind === "put_object" && command.isRenewal === true && changesOnly(step, "objects")
  );
}

/** Every command runs the reconcilers of `apply`, and what those change must not go unnoticed. */
function changesOnly({ before, after }: Step, part: keyof ClusterState): boolean {
  const keys = Object.keys(after) as (keyof ClusterState)[];
  return keys.every((key) => key === "index" || key === part || before[key] === after[key]);
}
