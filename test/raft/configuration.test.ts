import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import {
  allMembers,
  ConfigurationHistory,
  decodeConfiguration,
  emptyConfiguration,
  encodeConfiguration,
  isSameSet,
  parseConfiguration,
  validateConfiguration,
} from "../../src/raft/configuration.ts";
import { a, configurationEntry, entry, makeConfiguration, nodes } from "./builders.ts";

const thousand = Array.from({ length: 1_000 }, (_, at) => nodeId(`${at}`.padEnd(128, "x")));
const malformed = { code: "malformed_message" };

t.test("a configuration has up to a thousand members, learners included", async (t) => {
  t.equal(validateConfiguration({ voters: [a], learners: thousand.slice(1) }), undefined);
  t.equal(
    validateConfiguration({ voters: [a], learners: thousand }),
    "A configuration can have at most 1000 members, but this one has 1001.",
  );
  const full = {
    voters: thousand,
    votersOutgoing: thousand,
    learners: thousand,
    learnersNext: thousand,
  };
  t.equal(JSON.stringify(decodeConfiguration(encodeConfiguration(full))), JSON.stringify(full));
});

t.test("parseConfiguration accepts only four lists of valid ids", async (t) => {
  for (const parts of ["four", [[], [], []], [[], [], [], [], []]])
    t.throws(() => parseConfiguration(parts), malformed);
  for (const list of ["a", [""], [1], ["x".repeat(129)], [...thousand, a]]) {
    t.throws(() => parseConfiguration([list, [], [], []]), malformed);
  }
  t.throws(() => decodeConfiguration(Uint8Array.of(0x94)), {
    ...malformed,
    message: /Cannot decode/,
  });
});

t.test("allMembers is sorted and cached per configuration", async (t) => {
  const joint = parseConfiguration(["db", "cb", "a", "c"].map(nodes));
  t.strictSame(allMembers(joint), nodes("abcd"));
  t.equal(allMembers(joint), allMembers(joint));
  t.strictSame(allMembers(emptyConfiguration), []);
});

t.test("isSameSet ignores order", async (t) => {
  t.strictSame(
    ["ba", "ac", "a", "abc"].map((names) => isSameSet(nodes("ab"), nodes(names))),
    [true, false, false, false],
  );
});

t.test(
  "the history returns the voters at each index until they are superseded or pruned",
  async (t) => {
    const history = new ConfigurationHistory({ index: 1, configuration: makeConfiguration("a") });
    const voters = () =>
      [0, 1, 2, 3, 4].map((index) => history.at(index).voters.join() || "-").join("");
    history.append([configurationEntry(2, "b"), entry(3), configurationEntry(4, "c")]);
    history.append([]);
    history.prune(1);
    t.equal(voters(), "-abbc");
    history.append([entry(4)]);
    t.equal(voters(), "-abbb");
    history.prune(2);
    history.append([entry(2)]);
    t.equal(voters(), "--bbb", "the base is never reverted");
  },
);
