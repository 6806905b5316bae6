import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findPromotable } from "../../src/features/replication/replicator/rules.ts";
import { isPrimaryLost } from "../../src/model/state/replication/failover-rules.ts";
import { StorageContext, type StorageRunOptions } from "../storage/context.ts";
import { type Action, commands, failOver, faults } from "./actions.ts";
import { ReplicationScenario } from "./scenario.ts";

const steps = 12;
/** Covers the backoff of a conversion that has failed several times. */
const recoveryMs = 900_000;

/**
 * Runs one seed of the replication simulation. Returns how often each operation and fault occurred.
 * @throws if a promise is broken.
 */
export async function runReplicationWorld(
  options: StorageRunOptions,
): Promise<Record<string, number>> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-sim-"));
  const context = new StorageContext(options);
  const scenario = new ReplicationScenario(context, directory.path);
  const { cluster, file } = scenario;
  cluster.bootstrap();
  scenario.tickEverySecond();
  if (context.chance(0.3)) file.volumes.push("wal");
  if (context.chance(0.4)) {
    scenario.up();
    await context.advance(10_000);
  }
  file.count = context.pickOne([1, 2, 2, 2, 3]);
  file.failover = context.pickOne(["auto", "auto", "manual"]);
  scenario.up();
  await context.advance(context.pickOne([500, 20_000]));
  await act(scenario);
  await context.advance(Math.max(0, scenario.faultsEndAtMs - context.now) + 5_000);
  context.trace.line(() => "all faults have ENDED");
  await recover(scenario);
  return context.counts;
}

async function act(scenario: ReplicationScenario): Promise<void> {
  const { context, cluster } = scenario;
  // Swarm testing: omitting some actions makes the others interact more often.
  const favorite = context.pickOne(["move", "failover", "power loss"]);
  const actions = Object.entries<Action>({ ...commands, ...faults }).filter(
    ([name]) => name === favorite || context.chance(0.25),
  );
  for (let step = 0; step < steps; step += 1) {
    const [name, action] = context.pickOne(actions);
    const { primary } = scenario.group ?? {};
    const host =
      primary && context.chance(0.5) ? scenario.hostOf(primary) : context.pickOne(cluster.hosts);
    context.trace.line(() => `ACTION ${name} on ${host.name}`);
    if (action(scenario, host)) context.count(name);
    const waitMs = Math.round(context.random.next() * context.pickOne([2_000, 15_000, 60_000]));
    // Aims the next action at the moment after a step of an operation.
    const phase = context.chance(0.5) && context.pickOne(["stopping", "choosing", "promoting"]);
    await context.time.until(waitMs, () => scenario.group?.operation?.phase === phase, 50);
  }
}

/** The database has to run again with all its copies. Only lost data may need the operator. */
async function recover(scenario: ReplicationScenario): Promise<void> {
  const { context, cluster } = scenario;
  scenario.isIdle = true;
  for (const endMs = context.now + recoveryMs; !scenario.isHealthy; await context.advance(5_000)) {
    const { group } = scenario;
    if (context.now > endMs) {
      const pending = [...(cluster.leader?.scheduler?.explanations.get().values() ?? [])];
      throw new Error(`liveness: no recovery from ${JSON.stringify({ pending, group })}`);
    }
    if (group === undefined || group.operation || !isPrimaryLost(cluster.state, group)) continue;
    const hasCopy = cluster.hosts.some((host) =>
      findPromotable(scenario.poolOn(host)?.snapshots() ?? [], group),
    );
    if (!hasCopy && context.counts["disk loss"]) return context.count("all copies lost");
    failOver(scenario, true);
  }
  await context.advance(10_000);
  scenario.checkDiverged();
}
