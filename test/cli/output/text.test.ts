import t from "tap";
import { describeMissingLeader } from "../../../src/api/client/format-quorum.ts";
import { formatAge, formatTable } from "../../../src/cli/output/table.ts";
import { parseDurationFlag } from "../../../src/cli/session/duration.ts";
import { exitCodeOf } from "../../../src/cli/session/exit-code.ts";
import { CodedError } from "../../../src/lib/index.ts";
import { formatBytesCompact, formatCpusCompact } from "../../../src/lib/units.ts";

t.test("a table has aligned columns and no trailing blanks", async (t) => {
  const text = formatTable(
    ["NAME", "STATUS"],
    [
      ["web", "ready"],
      ["longer-name", ""],
    ],
  );
  t.equal(text, "NAME         STATUS\nweb          ready\nlonger-name\n");
});

t.test("CPUs, sizes and ages are formatted compactly", async (t) => {
  t.equal(formatCpusCompact(1_500), "1.5");
  t.equal(formatBytesCompact(512), "512B");
  t.equal(formatBytesCompact(1.5 * 2 ** 30), "1.5G");
  t.equal(formatAge("1970-01-01T00:00:00Z", 90_000), "90s");
  t.equal(formatAge("1970-01-01T00:00:00Z", 7_199_000), "119m");
  t.equal(
    formatAge("1970-01-01T00:00:10Z", 0),
    "0s",
    "a clock that runs behind shows no negative age",
  );
});

t.test("recover is not suggested while a quorum of voters is alive", async (t) => {
  const describe = (votersAlive: number) =>
    describeMissingLeader({ hasQuorum: false, voters: 3, maxVoters: 3, votersAlive });
  t.match(describe(1), /^1 of 3 voters, no quorum; .* skein recover$/);
  t.match(describe(2), /^2 of 3 voters, but no leader;/);
  t.notMatch(describe(3), /recover/);
});

t.test("durations", async (t) => {
  t.equal(parseDurationFlag("--ttl", "24h"), 86_400_000);
  t.equal(parseDurationFlag("--ttl", "250ms"), 250);
  t.equal(parseDurationFlag("--ttl", "1h30m"), 5_400_000);
  t.throws(() => parseDurationFlag("--ttl", "5"), { message: /^--ttl: "5" .* 1h30m$/ });
  for (const wrong of ["", "5", "5 m", "-1s", "1y"]) {
    t.throws(() => parseDurationFlag("--ttl", wrong), { code: "usage" }, `"${wrong}"`);
  }
});

const statuses: readonly [code: string, status: number][] = [
  ["usage", 2],
  ["not_placeable", 3],
  ["timed_out", 4],
  ["no_quorum", 5],
  ["not_found", 6],
  ["port_taken", 7],
  ["unauthorized", 8],
  ["unreachable", 9],
  ["anything else", 1],
];

t.test("each kind of failure has its exit status", async (t) => {
  for (const [code, status] of statuses)
    t.equal(exitCodeOf(new CodedError(code, "")), status, code);
  t.equal(exitCodeOf("a string"), 1);
});
