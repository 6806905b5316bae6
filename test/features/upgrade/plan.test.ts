import t from "tap";
import { root } from "../../../scripts/run.ts";
import type { UpgradeStatus } from "../../../src/api/contract/cluster/upgrade.ts";
import {
  planRollback,
  planUpgrade,
  sortForRestart,
  type UpgradeCandidate,
  type VersionChange,
} from "../../../src/features/upgrade/index.ts";
import { readPackageVersion } from "../../../src/features/upgrade/io/version-store.ts";
import { maxClusterVersion } from "../../../src/model/state/index.ts";

const version = (name: string, maxSupported = 3) => ({ name, rules: maxSupported });
const describe = (changes: readonly VersionChange<UpgradeCandidate>[]) =>
  changes.map(({ node: candidate, to }) => `${candidate.name} ${to.name}`);

function candidate(name: string, more: Partial<UpgradeStatus> = {}): UpgradeCandidate {
  const defaults = { current: version("2"), previous: version("1"), round: 1, rulesInForce: 3 };
  return { name, status: { ...defaults, staged: [], node: "26", arch: "x64", ...more } };
}

t.test("package.json declares the highest supported cluster version", async (t) => {
  t.equal(readPackageVersion(root).rules, maxClusterVersion);
});

t.test(
  "an interrupted upgrade can be resumed, or rolled back on the nodes that it reached",
  async (t) => {
    const halfway = [
      candidate("a", { current: version("3"), previous: version("2"), round: 2 }),
      candidate("b"),
    ];
    const { changes, round } = planUpgrade(halfway, version("3"));
    t.strictSame([describe(changes), round], [["b 3"], 2]);
    t.equal(planUpgrade(halfway, version("4")).round, 3);
    t.strictSame(describe(planRollback(halfway)), ["a 2"]);
    t.strictSame(
      planRollback([candidate("a", { previous: undefined, round: 2 }), candidate("b")]),
      [],
    );
  },
);

t.test(
  "neither an upgrade nor a rollback targets a package that lacks the cluster version",
  async (t) => {
    t.throws(
      () => planRollback([candidate("a", { rulesInForce: 4 })]),
      /Cannot downgrade to 1.*version 4/,
    );
    t.throws(() => planUpgrade([candidate("a")], version("9", 2)), /Cannot downgrade to 9/);
  },
);

t.test("followers are upgraded first, and the leader last", async (t) => {
  const members = (["leader", "voter", "follower"] as const).map((role) => ({
    name: role,
    role,
    isSelf: false,
  }));
  const { changes } = planUpgrade(
    members.map(({ name }) => candidate(name)),
    version("3"),
  );
  const sorted = sortForRestart(changes, ({ node }) => node.name, members);
  t.strictSame(describe(sorted), ["follower 3", "voter 3", "leader 3"]);
});
