import t from "tap";
import { root } from "../../../scripts/run.ts";
import type { UpgradeStatus } from "../../../src/api/contract/cluster/upgrade.ts";
import {
  inTurn,
  type Machine,
  type Move,
  planRollback,
  planUpgrade,
  whyUnwell,
} from "../../../src/features/upgrade/index.ts";
import { versionIn } from "../../../src/features/upgrade/io/versions.ts";
import { knownRules } from "../../../src/model/state/index.ts";

const version = (name: string, rules = 3) => ({ name, rules });
const told = (moves: readonly Move<Machine>[]) =>
  moves.map(({ machine, to }) => `${machine.name} ${to.name}`);

function machine(name: string, more: Partial<UpgradeStatus> = {}): Machine {
  const usual = { current: version("2"), previous: version("1"), round: 1, rulesInForce: 3 };
  return { name, standing: { ...usual, staged: [], node: "26", arch: "x64", ...more } };
}

t.test("package.json declares the highest supported cluster version", async (t) => {
  t.equal(versionIn(root).rules, knownRules);
});

t.test(
  "an interrupted upgrade can be resumed, or rolled back on the nodes that it reached",
  async (t) => {
    const halfway = [
      machine("a", { current: version("3"), previous: version("2"), round: 2 }),
      machine("b"),
    ];
    const { moves, round } = planUpgrade(halfway, version("3"));
    t.strictSame([told(moves), round], [["b 3"], 2]);
    t.equal(planUpgrade(halfway, version("4")).round, 3);
    t.strictSame(told(planRollback(halfway)), ["a 2"]);
    t.strictSame(planRollback([machine("a", { previous: undefined, round: 2 }), machine("b")]), []);
  },
);

t.test(
  "neither an upgrade nor a rollback targets a package that lacks the cluster version",
  async (t) => {
    t.throws(
      () => planRollback([machine("a", { rulesInForce: 4 })]),
      /Cannot downgrade to 1.*version 4/,
    );
    t.throws(() => planUpgrade([machine("a")], version("9", 2)), /Cannot downgrade to 9/);
  },
);

t.test(
  "followers are upgraded first, the leader last, and none while a node is not ready",
  async (t) => {
    const members = (["leader", "voter", "follower"] as const).map((role) => ({
      name: role,
      role,
      status: "ready",
      isSelf: false,
    }));
    const { moves } = planUpgrade(
      members.map(({ name }) => machine(name)),
      version("3"),
    );
    t.strictSame(told(inTurn(moves, members)), ["follower 3", "voter 3", "leader 3"]);
    t.equal(whyUnwell(members), undefined);
    t.match(whyUnwell(members.slice(1)), /no leader/);
    t.match(whyUnwell(members.map((each) => ({ ...each, status: "left" }))), /voter is not ready/);
  },
);
