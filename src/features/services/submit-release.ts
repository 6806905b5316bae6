// Submits or previews a release that the daemon has planned itself: a rollback or a promotion.

import type { AppliedChanges, Change } from "../../api/contract/common/changes.ts";
import { commit } from "../../api/server/commit.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import type { Command } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import {
  collectVerdicts,
  type PreviewDeps,
  previewVerdicts,
  type Verdicts,
} from "./review/verdicts.ts";
import { checkCommand, findReleaseNumber, withRevisions } from "./service-state.ts";

export type ReleaseDeps = FactsSource &
  PreviewDeps &
  Pick<NodeContext, "submit" | "clock"> & { readonly raft: Pick<NodeContext["raft"], "barrier"> };

type PlannedRelease = {
  readonly namespace: string;
  readonly command: Command;
  readonly changes: Change[];
  readonly dryRun: boolean;
};

/** Commits nothing for a dry run, or if nothing changes. */
export async function submitRelease(
  deps: ReleaseDeps,
  { namespace, command, changes, dryRun }: PlannedRelease,
  caller: CallerContext,
): Promise<AppliedChanges & { readonly notices?: string[] | undefined }> {
  const { facts, submit } = deps;
  const { state } = facts();
  if (dryRun) {
    const { notices } = await previewVerdicts(deps, [command], caller);
    checkCommand(state, command);
    return { index: state.index, changes, notices };
  }
  if (changes.every(({ action }) => action === "none")) return { index: state.index, changes };
  const verdicts: Verdicts = {};
  const index = await commit(collectVerdicts(submit, verdicts), command, caller);
  return {
    index,
    changes: withRevisions(facts(), index, ...changes),
    release: findReleaseNumber(facts(), namespace, index),
    notices: verdicts.notices,
  };
}
