import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { planVoters, type VoterCandidate } from "../../src/raft/index.ts";

function member(name: string, overrides: Partial<VoterCandidate> = {}): VoterCandidate {
  return {
    nodeId: nodeId(name),
    isHealthy: true,
    isReady: true,
    isEligible: true,
    isFailed: false,
    ...overrides,
  };
}

const failed = { isHealthy: false, isReady: false, isFailed: true };
const unresponsive = { isHealthy: false, isReady: false };

const cases: readonly {
  readonly name: string;
  readonly members: readonly VoterCandidate[];
  readonly voters: string;
  readonly learners?: string;
  readonly outgoing?: string;
  readonly maxVoters?: number;
  /** Voters, then learners; absent for no change. */
  readonly expected?: readonly [string, string];
}[] = [
  { name: "leaves a single node alone", members: [member("a")], voters: "a" },
  {
    name: "keeps the second node a follower, because two voters are less available than one",
    members: [member("a"), member("b")],
    voters: "a",
  },
  {
    name: "makes two learners as soon as there are three nodes",
    members: ["a", "b", "c"].map((name) => member(name)),
    voters: "a",
    expected: ["a", "bc"],
  },
  {
    name: "promotes both learners at once when they are ready",
    members: ["a", "b", "c"].map((name) => member(name)),
    voters: "a",
    learners: "bc",
    expected: ["abc", ""],
  },
  {
    name: "waits for a learner that is not ready",
    members: [member("a"), member("b"), member("c", { isReady: false })],
    voters: "a",
    learners: "bc",
  },
  {
    name: "drops the learners if too few remain for the next odd number",
    members: [member("a"), member("b"), member("c", unresponsive)],
    voters: "a",
    learners: "bc",
    expected: ["a", ""],
  },
  {
    name: "replaces an unhealthy learner and keeps the other one",
    members: [member("a"), member("c"), member("d", { isHealthy: false }), member("b")],
    voters: "a",
    learners: "cd",
    expected: ["a", "bc"],
  },
  {
    name: "uses five voters of seven nodes by default",
    members: [..."abcdefg"].map((name) => member(name)),
    voters: "abc",
    learners: "de",
    expected: ["abcde", ""],
  },
  {
    name: "adds only as many learners as voters are missing",
    members: [..."abcdefg"].map((name) => member(name)),
    voters: "abc",
    expected: ["abc", "de"],
  },
  {
    name: "has seven voters on request",
    members: [..."abcdefgh"].map((name) => member(name)),
    voters: "abcde",
    learners: "fg",
    maxVoters: 7,
    expected: ["abcdefg", ""],
  },
  {
    name: "drops unneeded learners",
    members: [..."abxyz"].map((name) => member(name)),
    voters: "xyz",
    learners: "ab",
    maxVoters: 3,
    expected: ["xyz", ""],
  },
  {
    name: "keeps the current voters regardless of node names",
    members: [..."abxyz"].map((name) => member(name)),
    voters: "xyz",
    maxVoters: 3,
  },
  {
    name: "keeps a voter that is unresponsive but not failed",
    members: [member("a"), member("b"), member("c", unresponsive), member("d")],
    voters: "abc",
  },
  {
    name: "begins to replace a failed voter by a healthy node",
    members: [member("a"), member("b"), member("c", failed), member("d")],
    voters: "abc",
    expected: ["abc", "d"],
  },
  {
    name: "replaces a failed voter once the learner is ready",
    members: [member("a"), member("b"), member("c", failed), member("d")],
    voters: "abc",
    learners: "d",
    expected: ["abd", ""],
  },
  {
    name: "keeps a returned former voter a follower until it is needed",
    members: [..."abcd"].map((name) => member(name)),
    voters: "abd",
  },
  {
    name: "keeps a failed voter that has no replacement",
    members: [member("a"), member("b"), member("c", failed)],
    voters: "abc",
  },
  {
    name: "shrinks to one voter when one of three is removed",
    members: [member("a"), member("b")],
    voters: "abc",
    expected: ["a", ""],
  },
  {
    name: "replaces a voter that is no longer eligible",
    members: [member("a"), member("b"), member("c", { isEligible: false }), member("d")],
    voters: "abc",
    learners: "d",
    expected: ["abd", ""],
  },
  {
    name: "spreads new voters over zones",
    members: [
      member("a", { zone: "1" }),
      member("b", { zone: "1" }),
      member("c", { zone: "2" }),
      member("d", { zone: "3" }),
    ],
    voters: "a",
    expected: ["a", "cd"],
  },
  {
    name: "prefers nodes whose log is nearly complete, within what the zones allow",
    members: [
      member("a", { zone: "1" }),
      member("b", { zone: "2" }),
      member("c", { zone: "2", isNearlyCaughtUp: true }),
      member("d", { zone: "3" }),
    ],
    voters: "a",
    expected: ["a", "cd"],
  },
  {
    name: "changes nothing without a quorum",
    members: [member("a"), member("b", failed), member("c", failed), member("d"), member("e")],
    voters: "abc",
    learners: "de",
  },
  {
    name: "changes nothing during a joint configuration",
    members: [member("a"), member("b"), member("c")],
    voters: "a",
    outgoing: "b",
  },
  {
    name: "prefers healthy voters when there are too many",
    members: [member("a", unresponsive), ...[..."bcde"].map((name) => member(name))],
    voters: "abcde",
    maxVoters: 3,
    expected: ["bcd", ""],
  },
  {
    name: "breaks ties by name, regardless of input order",
    members: [..."daecb"].map((name) => member(name)),
    voters: "e",
    maxVoters: 3,
    expected: ["e", "ab"],
  },
  {
    name: "prefers existing learners over name order",
    members: [..."abcde"].map((name) => member(name)),
    voters: "e",
    learners: "cd",
    maxVoters: 3,
    expected: ["cde", ""],
  },
  {
    name: "does not add an ineligible node as a learner",
    members: [member("a"), member("b"), member("c", { isEligible: false })],
    voters: "a",
  },
  {
    name: "prefers a healthy voter to an unresponsive one in an empty zone",
    members: [
      member("a", { ...unresponsive, zone: "2", isNearlyCaughtUp: true }),
      ...[..."bcde"].map((name) => member(name)),
    ],
    voters: "abcde",
    maxVoters: 3,
    expected: ["bcd", ""],
  },
  {
    name: "does not count half of the voters as a quorum",
    members: [member("a"), member("b"), member("c", unresponsive), member("d", unresponsive)],
    voters: "abcd",
  },
  {
    name: "does not shrink to voters without a ready quorum",
    members: [member("a", { isReady: false }), member("b"), member("c")],
    voters: "abc",
    maxVoters: 1,
  },
  {
    name: "replaces one of two failed voters with the only learner",
    members: [...[..."abcf"].map((name) => member(name)), member("d", failed), member("e", failed)],
    voters: "abcde",
    learners: "f",
    expected: ["abcdf", ""],
  },
];

t.test("planVoters", async (t) => {
  const list = (names = "") => [...names].map(nodeId);
  for (const { name, members, voters, learners, outgoing, maxVoters, expected } of cases) {
    t.test(name, async (t) => {
      const current = {
        voters: list(voters),
        votersOutgoing: list(outgoing),
        learners: list(learners),
        learnersNext: [],
      };
      const plan = planVoters({
        members,
        current,
        ...(maxVoters === undefined ? {} : { maxVoters }),
      });
      const expectedPlan =
        expected === undefined
          ? undefined
          : { voters: list(expected[0]), learners: list(expected[1]) };
      t.strictSame(plan, expectedPlan);
    });
  }
});
