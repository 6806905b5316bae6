// Takes leadership from release 0.3, which fails a volume over 5 s after its primary is marked
// failed, even if an upgrade is only restarting that daemon.

import { type Abortable, whenCell } from "../../lib/index.ts";
import { leaseExtensionMinVersion } from "../../model/state/fsm/cluster-version.ts";
import { clusterVersionOf } from "../../model/state/index.ts";
import { groupsOf } from "../../model/state/replication/groups.ts";
import type { NodeContext } from "../../node/context.ts";

type Deps = Pick<
  NodeContext,
  "self" | "state" | "observations" | "isReady" | "clock" | "logger"
> & {
  readonly raft: Pick<NodeContext["raft"], "status" | "campaign">;
};

/** The pause after each attempt. An election is lost if the leader has just appended an entry. */
const pausesMs = [2_000, 4_000, 8_000];

/** Runs once, when a verified daemon has started. */
export async function takeLeadershipFromOldRelease(deps: Deps, options: Abortable): Promise<void> {
  const { state, isReady, raft, clock, logger } = deps;
  await whenCell(isReady, Boolean, options);
  for (const pauseMs of pausesMs) {
    if (clusterVersionOf(state.get()) >= leaseExtensionMinVersion) return;
    if (shouldCampaign(deps)) {
      logger.info({}, "taking leadership from an older release, so that no volume fails over");
      raft.campaign();
    }
    await clock.sleep(pauseMs, options);
  }
}

function shouldCampaign({ self, state, observations, raft }: Deps): boolean {
  const { leader, voters } = raft.status.get();
  const report = leader && observations.get().reports.get(leader);
  if (!report || clusterVersionOf(report) >= leaseExtensionMinVersion) return false;
  const groups = [...groupsOf(state.get()).values()];
  return voters.includes(self) && groups.some(({ fence }) => fence !== undefined);
}
