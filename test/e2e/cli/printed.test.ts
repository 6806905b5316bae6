import t, { type Test } from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { findPrinted } from "../../printed/find.ts";
import { performIsolated, whyNoStage } from "../../printed/isolated.ts";
import { MachineStage } from "../../printed/machine-stage.ts";
import { perform, type Result } from "../../printed/perform.ts";
import { oncePerLine, plan, type Trial } from "../../printed/plan.ts";
import { planted } from "../../printed/planted.ts";
import { Operator } from "../../printed/stage.ts";
import { isLong, notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { Machines, machinesUnavailable } from "../machines.ts";

/** Runs every command in the docs and messages. `SKEIN_PRINTED=PATTERN` selects files or lines. */

const only = new RegExp(process.env["SKEIN_PRINTED"] ?? "");
const all = plan(findPrinted()).trials;
const trials = [...(isLong ? all : oncePerLine(all)), ...plan([...planted.keys()]).trials].filter(
  ({ stage, line, places }) => [stage, line, ...places].some((each) => only.test(each)),
);
const timeout = 600_000;

function judge(t: Test, { trial: { line, places }, problem, tookMs }: Result): void {
  const [, failure] = [...planted].find(([{ file }]) => places[0]?.startsWith(file)) ?? [];
  const name = `${line} (${places.slice(0, 3).join(", ")}; ${Math.round(tookMs)} ms)`;
  if (failure === undefined) t.ok(problem === undefined, name, { problem });
  else t.match(problem, failure, `fails as expected: ${name}`);
}

async function onMachines(t: Test, some: readonly Trial[]): Promise<void> {
  await using machines = await Machines.start(3);
  const stage = new MachineStage(machines, shortDirectory(t));
  const operator = new Operator(stage, stage.directory);
  await operator.must("skein daemon");
  await operator.join("n2", "n3");
  for await (const result of perform(stage, some)) judge(t, result);
}

const byStage = Map.groupBy(trials, ({ stage }) => stage);
// The testbeds mostly wait, so run them in parallel.
t.jobs = byStage.size;
for (const [stage, some] of byStage) {
  const name = `the printed commands about ${stage} work as printed`;
  if (stage === "engines") {
    const skip = notLong ?? machinesUnavailable() ?? longPackagesMissing() ?? false;
    t.test(name, { skip, timeout }, (t) => onMachines(t, some));
  } else {
    const needsManyDaemons = stage === "nodes" || stage === "quorum";
    const skip = (needsManyDaemons && notLong) || whyNoStage();
    t.test(name, { skip, timeout }, async (t) => {
      // Changes mostly wait, so spread them over several clusters.
      const clusters = stage === "changes" ? 3 : 1;
      const shares = Map.groupBy(some, (_, index) => index % clusters);
      const results = await Promise.all(shares.values().map(performIsolated));
      for (const result of results.flat()) judge(t, result);
    });
  }
}
