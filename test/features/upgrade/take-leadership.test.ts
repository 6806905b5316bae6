import t from "tap";
import { takeLeadershipFromOldRelease } from "../../../src/features/upgrade/take-leadership.ts";
import { Cell, silentLogger } from "../../../src/lib/index.ts";
import { database, n1, n2, n3, PlannedCluster } from "../replication/planner/planned-cluster.ts";

/** n2 has just been upgraded, and n1 leads. */
async function countCampaigns({ leaderRules = 7, isWon = true, spec = database() }) {
  const cluster = new PlannedCluster(spec).protect();
  cluster.report(n1, { rules: leaderRules });
  cluster.report(n2, { rules: 8 });
  const status = new Cell({ leader: n1, voters: [n1, n2, n3] });
  let campaigns = 0;
  const campaign = () => {
    campaigns += 1;
    if (isWon) status.set({ ...status.get(), leader: n2 });
  };
  const deps = {
    self: n2,
    state: new Cell({ ...cluster.state, rules: 7 }),
    observations: new Cell(cluster.observations),
    isReady: new Cell(true),
    raft: { status, campaign },
    clock: { sleep: async () => undefined },
    logger: silentLogger,
  };
  await takeLeadershipFromOldRelease(deps as never, new AbortController());
  return campaigns;
}

t.test("an upgraded voter takes leadership only where 0.3 could fail a volume over", async (t) => {
  t.equal(await countCampaigns({}), 1);
  t.equal(await countCampaigns({ isWon: false }), 3, "it gives up");
  t.equal(await countCampaigns({ leaderRules: 8 }), 0);
  t.equal(await countCampaigns({ spec: database({ failover: "manual" }) }), 0);
});
