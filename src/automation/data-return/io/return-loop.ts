// Restores the data of a failed release on which no version has served, as a user would. The
// scheduler takes the services back afterwards. See docs/design/storage.md#restore-points.

import { RestoreRun } from "../../../client/restore/restore-run.ts";
import { limitCause } from "../../../features/backups/release-data/save-steps.ts";
import { type Abortable, messageOf, selectChanges, startController } from "../../../lib/index.ts";
import { dataReturnAuthor } from "../../../model/state/authority.ts";
import {
  isReturnDue,
  listUnsettled,
  type ReleaseWithData,
} from "../../../model/state/restore-points/progress.ts";
import type { NodeContext } from "../../../node/context.ts";
import { type ClientDeps, createLocalClient } from "../../local-client/io/local-client.ts";

type Deps = ClientDeps & Pick<NodeContext, "state" | "submit" | "clock" | "logger">;

export function startReturnLoop(deps: Deps): AsyncDisposable {
  const { state, clock, logger } = deps;
  return startController({
    watch: [selectChanges(state, (now) => [now.releases])],
    reconcile: async (options) => {
      const due = listUnsettled(state.get()).filter(
        (release) => isReturnDue(release) || release.data.returning,
      );
      const results = await Promise.allSettled(due.map((each) => returnData(deps, each, options)));
      for (const result of results) if (result.status === "rejected") throw result.reason;
    },
    retryMaxMs: 60_000,
    failureMessage: "cannot return the data of a failed release",
    clock,
    logger,
  });
}

async function returnData(deps: Deps, release: ReleaseWithData, { signal }: Abortable) {
  const { state, submit, clock } = deps;
  const { namespace, index: releaseIndex, data } = release;
  const client = createLocalClient(deps, { author: dataReturnAuthor, grant: { role: "admin" } });
  const findRestore = () =>
    state.get().restores?.find((each) => each.isAutomatic && each.scope === namespace);
  // A user who has taken the restore over finishes it.
  if (data.returning && findRestore()?.author !== dataReturnAuthor) return;
  try {
    const onlyContinue = data.returning !== undefined;
    const body = { scope: "project", id: data.id, replaceRecorded: true, onlyContinue } as const;
    const params = { volume: namespace };
    const { restore } = await client.call("beginRestore", { params, body, signal });
    if (restore === null) return;
    const context = { client, signal, now: () => clock.now(), note: () => undefined };
    await new RestoreRun(context, restore, { source: {} }).finish();
  } catch (error) {
    // A restore that has stopped the services has to end first, one way or the other.
    const phase = findRestore()?.phase ?? "downloading";
    if (signal.aborted || phase !== "downloading") throw error;
    const change = { step: "not_returned", error: limitCause(messageOf(error)) } as const;
    await submit({ kind: "record_release_data", namespace, releaseIndex, change }, { signal });
  }
}
