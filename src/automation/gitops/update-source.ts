// Finds and updates source records, which users and the controller write concurrently.

import { ApiError } from "../../api/contract/problem.ts";
import { acceptedIndex } from "../../api/server/commit.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import type { Abortable } from "../../lib/index.ts";
import { findAutomation, toUpdateCommand } from "../../model/state/automation/records.ts";
import type { Source } from "../../model/state/automation/source-phase.ts";
import type { ClusterState, Command } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";

const maxAttempts = 10;

export function requireSource(state: ClusterState, name: string): Source {
  const source = findAutomation(state, "source", name);
  if (source) return source;
  throw new ApiError("not_found", `The source ${name} does not exist. See: skein source ls`);
}

/** Reads, modifies and writes a source as the daemon itself. It never recreates a removed one. */
export async function updateSource(
  deps: Pick<NodeContext, "state" | "submit">,
  name: string,
  change: (source: Source) => Partial<Pick<Source, "spec" | "status">>,
  { signal }: Abortable,
): Promise<void> {
  await submitLatest(deps, { author: "", signal }, () => {
    const source = requireSource(deps.state.get(), name);
    return toUpdateCommand(source, change(source));
  });
}

/**
 * Submits a compare-and-set command, and builds it again while it is stale. A rejection arrives
 * after the conflicting entry was applied, so a retry needs no delay.
 */
export async function submitLatest(
  { submit }: Pick<NodeContext, "submit">,
  { author, from, signal }: CallerContext,
  build: () => Command,
): Promise<number> {
  for (let attempt = 1; ; attempt += 1) {
    signal.throwIfAborted();
    const outcome = await submit(build(), { author, from, signal });
    const isStale = outcome.kind === "rejected" && outcome.code === "stale";
    if (!isStale || attempt === maxAttempts) return acceptedIndex(outcome);
  }
}
