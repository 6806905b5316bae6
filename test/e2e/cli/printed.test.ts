import t, { type Test } from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { findPrinted } from "../../printed/find.ts";
import { HostTestbed } from "../../printed/host-testbed.ts";
import { runCasesIsolated, whyNoTestbed } from "../../printed/isolated.ts";
import { type CommandCase, oncePerLine, plan } from "../../printed/plan.ts";
import { planted } from "../../printed/planted.ts";
import { type Result, runCases } from "../../printed/run-cases.ts";
import { Operator } from "../../printed/testbed.ts";
import { isLong, notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Runs every command in the docs and messages. `SKEIN_PRINTED=PATTERN` selects files or lines. */

const only = new RegExp(process.env["SKEIN_PRINTED"] ?? "");
const all = plan(findPrinted()).cases;
const cases = [...(isLong ? all : oncePerLine(all)), ...plan([...planted.keys()]).cases].filter(
  ({ testbed, line, locations }) => [testbed, line, ...locations].some((each) => only.test(each)),
);
const timeout = 600_000;

function checkResult(t: Test, { testCase: { line, locations }, problem, tookMs }: Result): void {
  const [, failure] = [...planted].find(([{ file }]) => locations[0]?.startsWith(file)) ?? [];
  const name = `${line} (${locations.slice(0, 3).join(", ")}; ${Math.round(tookMs)} ms)`;
  if (failure === undefined) t.ok(problem === undefined, name, { problem });
  else t.match(problem, failure, `fails as expected: ${name}`);
}

async function runOnHosts(t: Test, some: readonly CommandCase[]): Promise<void> {
  await using hosts = await TestHosts.start(3);
  const testbed = new HostTestbed(hosts, shortDirectory(t));
  const operator = new Operator(testbed, testbed.directory);
  await operator.must("skein daemon");
  await operator.join("n2", "n3");
  for await (const result of runCases(testbed, some)) checkResult(t, result);
}

const byTestbed = Map.groupBy(cases, ({ testbed }) => testbed);
// The testbeds mostly wait, so run them in parallel.
t.jobs = byTestbed.size;
for (const [testbed, some] of byTestbed) {
  const name = `the printed commands about ${testbed} work as printed`;
  if (testbed === "engines") {
    const skip = notLong ?? testHostsUnavailable() ?? longPackagesMissing() ?? false;
    t.test(name, { skip, timeout }, (t) => runOnHosts(t, some));
  } else {
    const needsManyDaemons = testbed === "nodes" || testbed === "quorum";
    const skip = (needsManyDaemons && notLong) || whyNoTestbed();
    t.test(name, { skip, timeout }, async (t) => {
      // Changes mostly wait, so spread them over several clusters.
      const clusters = testbed === "changes" ? 3 : 1;
      const shares = Map.groupBy(some, (_, index) => index % clusters);
      const results = await Promise.all(shares.values().map(runCasesIsolated));
      for (const result of results.flat()) checkResult(t, result);
    });
  }
}
