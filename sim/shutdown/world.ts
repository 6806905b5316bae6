import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { rounds } from "./rounds.ts";
import { ShutdownScenario } from "./scenario.ts";

const roundsPerRun = 3;
const recoveryMs = 900_000;

/**
 * Runs one seed of the shutdown simulation. Returns how often each round and fault occurred.
 * @throws if a promise is broken.
 */
export async function runShutdownWorld(
  options: StorageRunOptions,
): Promise<Record<string, number>> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-sim-"));
  const context = new StorageContext(options);
  const scenario = new ShutdownScenario(context, directory.path);
  scenario.cluster.bootstrap();
  scenario.cluster.needsMajority = true;
  scenario.tickEverySecond();
  scenario.file.count = context.pickOne([2, 2, 3]);
  scenario.up();
  await awaitRecovery(scenario);
  scenario.isSeeded = true;
  for (let round = 0; round < roundsPerRun; round += 1) {
    await context.advance(3_000 + scenario.randomMs(5_000));
    // The first round follows from the seed, so that a few consecutive seeds cover all of them.
    const all = Object.entries(rounds);
    const first = round === 0 ? all[options.seed % all.length] : undefined;
    const [name, run] = first ?? context.pickOne(all);
    context.trace.line(() => `ROUND ${name}`);
    context.count(name);
    await run(scenario);
    await awaitRecovery(scenario);
    scenario.failed.clear();
    scenario.isSeeded = true;
  }
  await context.advance(10_000);
  scenario.checkDiverged();
  return context.counts;
}

/** All nodes have to return to service, and all copies to catch up, without an operator. */
async function awaitRecovery(scenario: ShutdownScenario): Promise<void> {
  const { context, cluster } = scenario;
  const awaitCondition = async (condition: () => boolean) => {
    if ((await context.time.until(recoveryMs, condition, 1_000)) !== undefined) return;
    const state = { nodes: [...cluster.state.nodes.values()], group: scenario.group };
    throw new Error(`liveness: no recovery from ${JSON.stringify(state)}`);
  };
  await awaitCondition(
    () =>
      context.now > scenario.faultsEndAtMs &&
      cluster.hosts.every(({ daemon }) => daemon?.shutdown.isActive.get() === false) &&
      scenario.group?.leaseExtension === undefined &&
      cluster.state.nodes.values().every((node) => !node.shutdown && !node.leaseExtension),
  );
  // A container that has lost its lease may still be stopping.
  await context.advance(15_000);
  scenario.isIdle = true;
  await awaitCondition(() => scenario.isHealthy && scenario.group?.fence?.isConfirmed === true);
  scenario.isIdle = false;
}
