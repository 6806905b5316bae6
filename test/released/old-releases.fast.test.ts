// The source knows no release before the previous one. Only the frozen rules, which replay old logs,
// and the readers of stored data do.

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { currentRelease, previousRelease } from "../../src/lib/releases.ts";
import { minClusterVersion } from "../../src/model/state/fsm/upgrade-path.ts";

const readsStoredData = /\/legacy[/-]/;

/** The files that keep older releases away from all the others. */
const gatekeepers = [
  "src/lib/releases.ts",
  "src/api/server/check-client.ts",
  "src/cli/session/daemon-version.ts",
  "src/daemon/await-operable-state.ts",
  "src/features/upgrade/check-upgrade-path.ts",
  "src/features/upgrade/io/launch-daemon.ts",
  "src/model/state/fsm/apply-nodes.ts",
  "src/model/state/fsm/choose-rules.ts",
  "src/model/state/fsm/upgrade-path.ts",
  "src/node/consensus/start-barrier.ts",
  "src/proxy/io/control/unsupported-proxy.ts",
];

/** These pass the cluster version on, or compare it with that of a peer or a record. */
const readsClusterVersion = [
  "src/automation/cluster-backup/backup-handlers.ts",
  "src/automation/gitops/controller/source-reconciler.ts",
  "src/features/upgrade/io/self-check.ts",
  "src/features/upgrade/io/start-upgrades.ts",
  "src/model/state/fsm/cluster-store.ts",
  "src/model/state/fsm/cluster-version.ts",
  "src/model/state/fsm/member-versions.ts",
  "src/model/state/fsm/snapshot.ts",
  "src/node/pki/admit.ts",
];

const oldMinor = `[0-${Number(previousRelease.split(".")[1]) - 1}]`;
const oldVersion = `(?:${Array.from({ length: minClusterVersion + 1 }, (_, i) => i).join("|")})`;
const comparison = "(?:[<>]=?|[!=]==)";
const version = String.raw`\b(?:rules|rulesInForce|clusterVersion|clusterVersionOf)\b`;

/** What a test for an old release looks like, each with an example that shows that it is found. */
const patterns = Object.entries({
  "const readinessMinVersion = 8;": String.raw`\w+MinVersion = ${oldVersion}\b`,
  "(report.rules ?? 1) < 8": String.raw`${version}(?:[^.&|]*\))? ${comparison} ${oldVersion}\b`,
  "membersBelowVersion(8, facts)": String.raw`membersBelowVersion\(${oldVersion}\b`,
  "isOperable(state)": String.raw`\b(?:isOperable|minClusterVersion|previousRelease)\b`,
  // A comparison must name this release by its number, so that the next one finds it obsolete.
  "compareWithRelease(v, currentRelease)": String.raw`compareWithRelease\((?![^()]*, "${RegExp.escape(currentRelease)}"\))`,
  'isOlderRelease(v, "0.5")': String.raw`isOlderRelease\(.*"`,
  'skeinVersion < "0.5"': String.raw`[vV]ersion [<>]=? "`,
  "proxy.revision < 3": String.raw`(?:proxy|hello|session)\.revision ${comparison}|minProxyRevision`,
  'v.startsWith("0.3.")': String.raw`"(?:skein/)?0\.${oldMinor}(?:\.\d*)"`,
  'name === "0.1"': String.raw`(?:=== |\(|skein/)"?0\.${oldMinor}"`,
  [String.raw`/^0\.[0-4]\./.test(v)`]: String.raw`[\^/]0\\\.(?:\[|(?!0)${oldMinor})`,
  '"needs Skein 0.4"': String.raw`(?:Skein|[Rr]elease|[Vv]ersion) 0\.${oldMinor}\b`,
}).map(([example, pattern]) => ({ pattern: new RegExp(pattern), example }));

/** A gate has this form, so that its version is a constant which the patterns can judge. */
const gate = /clusterVersionOf\(.*\) [<>]=? (?:maxClusterVersion|\w+MinVersion)\b/;

/** The lines of code that test for an old release. A comment may name one to explain stored data. */
function findTests(source: string, file = ""): readonly string[] {
  const hidesGate = (line: string) =>
    line.includes("clusterVersionOf(") && !gate.test(line) && !readsClusterVersion.includes(file);
  return source
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => !/^(?:\/\/|\/?\*)/.test(line))
    .filter((line) => hidesGate(line) || patterns.some(({ pattern }) => pattern.test(line)));
}

t.test("each way to test for an old release is found", async (t) => {
  for (const { pattern, example } of patterns) t.match(example, pattern);
  for (const line of ["const version = clusterVersionOf(state);", "8 <= clusterVersionOf(state)"])
    t.strictSame(findTests(line), [line]);
  t.strictSame(findTests("if (clusterVersionOf(state) < maxClusterVersion) wait();"), []);
  t.strictSame(findTests(`const mergeMinVersion = ${minClusterVersion + 1};`), []);
  t.strictSame(findTests(`compareWithRelease(version, "${currentRelease}") < 0`), []);
});

t.test("only the gatekeepers and the readers of stored data know old releases", async (t) => {
  const found = globSync("src/**/*.{ts,tsx,mjs}", { cwd: root })
    .filter((file) => !readsStoredData.test(file))
    .map((file) => ({ file, lines: findTests(readFileSync(join(root, file), "utf8"), file) }))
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
