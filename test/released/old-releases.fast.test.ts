// Features know no release before the previous one. Only `apply`, which replays old logs, and the
// readers of stored data do.

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { previousRelease } from "../../src/lib/releases.ts";
import * as versions from "../../src/model/state/fsm/cluster-version.ts";
import { minClusterVersion } from "../../src/model/state/fsm/upgrade-path.ts";

const readsStoredData = /^src\/model\/state\/|\/legacy[/-]/;

/** The files that keep older releases away from all the others. */
const gatekeepers = [
  "src/lib/releases.ts",
  "src/api/server/check-client.ts",
  "src/cli/session/daemon-version.ts",
  "src/daemon/await-operable-state.ts",
  "src/features/upgrade/check-upgrade-path.ts",
  "src/features/upgrade/io/launch-daemon.ts",
  "src/node/consensus/start-barrier.ts",
];

const oldGates = Object.entries(versions)
  .filter(([, value]) => typeof value === "number" && value <= minClusterVersion)
  .map(([name]) => name);
const oldMinor = `[0-${Number(previousRelease.split(".")[1]) - 1}]`;
const comparison = "(?:[<>]=?|[!=]==)";
const version = String.raw`(?:clusterVersionOf\([^\n]*?\)|\b(?:rules|rulesInForce|clusterVersion))`;

/** What a test for an old release looks like, with an example that shows that it is found. */
const patterns = [
  { pattern: String.raw`\b(?:${oldGates.join("|")})\b`, example: "v >= storageMinVersion" },
  { pattern: String.raw`\w+MinVersion = \d`, example: "const readinessMinVersion = 8;" },
  { pattern: String.raw`${version} ${comparison} \d`, example: "clusterVersionOf(s.get()) >= 2" },
  { pattern: String.raw`membersBelowVersion\(\d`, example: "membersBelowVersion(8, facts)" },
  {
    pattern: String.raw`\b(?:isOperable|minClusterVersion|previousRelease)\b`,
    example: "isOperable(state)",
  },
  {
    pattern: String.raw`(?:isOlderRelease|compareWithRelease)\([^\n]*"`,
    example: 'isOlderRelease(v, "0.5")',
  },
  { pattern: String.raw`"(?:skein/)?0\.${oldMinor}(?:\.\d*)"`, example: 'v.startsWith("0.3.")' },
  { pattern: String.raw`(?:=== |\(|skein/)"?0\.${oldMinor}"`, example: 'name === "0.1"' },
  {
    pattern: String.raw`[\^/]0\\\.(?:\[|(?!0)${oldMinor})`,
    example: String.raw`/^0\.[0-4]\./.test(v)`,
  },
  {
    pattern: String.raw`(?:Skein|[Rr]elease|[Vv]ersion) 0\.${oldMinor}\b`,
    example: '"needs Skein 0.4"',
  },
].map(({ pattern, example }) => ({ pattern: new RegExp(pattern), example }));

/** The lines of code that test for an old release. A comment may name one to explain stored data. */
function findTests(source: string): readonly string[] {
  return source
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => !/^(?:\/\/|\/?\*)/.test(line))
    .filter((line) => patterns.some(({ pattern }) => pattern.test(line)));
}

t.test("each way to test for an old release is found", async (t) => {
  for (const { pattern, example } of patterns) t.match(example, pattern);
  t.strictSame(findTests("if (clusterVersionOf(state) < maxClusterVersion) wait();"), []);
});

t.test("only the state machine and the readers of stored data know old releases", async (t) => {
  const found = globSync("src/**/*.{ts,tsx,mjs}", { cwd: root })
    .filter((file) => !readsStoredData.test(file))
    .map((file) => ({ file, lines: findTests(readFileSync(join(root, file), "utf8")) }))
    .filter(({ lines }) => lines.length > 0);
  t.strictSame(
    found.filter(({ file }) => !gatekeepers.includes(file)),
    [],
  );
  t.strictSame(
    gatekeepers.filter((file) => !found.some((each) => each.file === file)),
    [],
    "every exception is still needed",
  );
});
