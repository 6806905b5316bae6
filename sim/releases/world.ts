import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { changes, deployFix, faults } from "./actions.ts";
import { OutcomeChecker } from "./outcome-checker.ts";
import { ReleaseScenario } from "./scenario.ts";

const roundsPerRun = 2;
const settleLimitMs = 400_000;
/** How long an outcome has to last. */
const stableMs = 6_000;

/**
 * Runs one seed of the release simulation. Returns how often each change, fault and outcome occurred.
 * @throws if a promise is broken.
 */
export async function runReleaseWorld(options: StorageRunOptions): Promise<Record<string, number>> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-sim-"));
  const context = new StorageContext(options);
  const scenario = new ReleaseScenario(context, directory.path);
  const checker = new OutcomeChecker(scenario);
  scenario.bootstrap();
  scenario.tickEverySecond();
  scenario.up();
  await settle(scenario, checker);
  for (let round = 0; round < roundsPerRun; round += 1) {
    await act(scenario);
    await settle(scenario, checker);
    if (round < roundsPerRun - 1 && context.chance(0.5)) continue;
    deployFix(scenario);
    await settle(scenario, checker);
  }
  return context.counts;
}

/** Makes up to three deploys that may overlap, with faults between them. */
async function act(scenario: ReleaseScenario): Promise<void> {
  const { context, cluster } = scenario;
  const pause = () =>
    context.advance(Math.round(context.random.next() * context.pickOne([300, 3_000, 12_000])));
  const faultRate = context.pickOne([0, 0.4, 0.7]);
  for (let deploys = context.pickOne([1, 1, 2, 3]); deploys > 0;) {
    // The cluster refuses the deploy of a service that a restore holds.
    await context.time.until(settleLimitMs, () => !scenario.isRestoring, 1_000);
    const [name, change] = context.pickOne(Object.entries(changes));
    if (!change(scenario, { isBad: context.chance(0.45) })) continue;
    context.count(name);
    if (scenario.releases.at(-2)?.outcome === "superseded") context.count("overlapping deploy");
    deploys -= 1;
    await pause();
    while (context.chance(faultRate)) {
      const [kind, inject] = context.pickOne(Object.entries(faults));
      context.count(kind);
      inject(scenario, context.pickOne(cluster.hosts));
      await pause();
    }
  }
}

async function settle(scenario: ReleaseScenario, checker: OutcomeChecker): Promise<void> {
  const { context } = scenario;
  await context.advance(Math.max(0, scenario.faultsEndAtMs - context.now));
  const repairAtMs = context.now + 60_000;
  let problem: string | undefined;
  let problemAtMs = context.now;
  const hasSettled = () => {
    if (context.now > repairAtMs && checker.awaitsRepair()) {
      context.count("repair of a needed service");
      deployFix(scenario);
    }
    const found = checker.findProblem();
    if (found !== undefined) [problem, problemAtMs] = [found, context.now];
    return context.now - problemAtMs >= stableMs;
  };
  if ((await context.time.until(settleLimitMs, hasSettled, 1_000)) === undefined)
    throw new Error(problem);
  context.trace.line(() => "the project has SETTLED");
  checker.beginRound();
}
