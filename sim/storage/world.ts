import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isUnboundVolume, maxClusterVersion } from "../../src/model/state/index.ts";
import {
  type Action,
  changes,
  claimChanges,
  faults,
  fileServerFaults,
  longOutageMs,
  seedExistingData,
  unmountReadPaths,
  volumeCommands,
} from "./actions.ts";
import { runBackupWorld } from "./backups/world.ts";
import { isReachable } from "./cluster.ts";
import { StorageContext, type StorageRunOptions } from "./context.ts";
import { formOf } from "./project.ts";
import { runProtectionWorld } from "./protection/world.ts";
import { recover } from "./recovery.ts";
import { Scenario } from "./scenario.ts";

const tickMs = 1_000;
const steps = 14;

/**
 * Runs one seed of the storage simulation: deploys projects, changes them, injects faults, and
 * requires all to run again. Returns how often each operation and each wait occurred.
 * @throws if an invariant is violated.
 */
export async function runStorageWorld(options: StorageRunOptions): Promise<Record<string, number>> {
  // Holds the markers of incomplete volumes. Writes are synchronous, so runs stay deterministic.
  using directory = mkdtempDisposableSync(join(tmpdir(), "skein-sim-"));
  const context = new StorageContext(options);
  const hasClaims = options.seed % 4 === 0;
  const hasFileServer = options.seed % 8 === 2;
  const focus = hasClaims ? "claims" : hasFileServer ? "file server" : "any";
  const scenario = new Scenario(context, directory.path, focus);
  const { cluster, projects } = scenario;
  const isUpgraded = context.chance(0.2);
  cluster.bootstrap(isUpgraded ? maxClusterVersion - 1 : maxClusterVersion);
  for (const project of projects) {
    if (project.shape === "single" && context.chance(0.4)) seedExistingData(scenario, project);
    scenario.up(project);
  }
  tick(scenario);
  if (isUpgraded) {
    await act(scenario, Object.entries({ update: changes.update, copy: volumeCommands.copy }), 2);
    cluster.commit({ kind: "raise_rules", rules: maxClusterVersion });
    context.count("upgrade");
  }
  // Swarm testing: omitting some actions makes the others interact more often.
  const all = Object.entries({
    ...changes,
    ...faults,
    ...volumeCommands,
    ...(hasClaims && claimChanges),
  });
  const [favorite, rate] = [context.pickOne(["update", "copy"]), context.pickOne([0.2, 0.5])];
  await act(
    scenario,
    [
      ...all.filter(([name]) => name === favorite || context.chance(rate)),
      ...(hasFileServer ? Object.entries(fileServerFaults) : []),
    ],
    steps,
  );
  await context.advance(hasFileServer ? longOutageMs : 25_000);
  context.trace.line(() => "all outages have ENDED");
  if (unmountReadPaths(scenario)) await context.advance(10_000);
  await recover(scenario);
  runProtectionWorld(context, hasClaims);
  await runBackupWorld(context);
  return context.counts;
}

async function act(scenario: Scenario, actions: readonly [string, Action][], count: number) {
  const { context, cluster, projects } = scenario;
  for (let step = 0; step < count; step += 1) {
    scenario.exports.run(context, cluster);
    const [name, action] = context.pickOne(actions);
    if (action(scenario, context.pickOne(projects), context.pickOne(cluster.members)))
      context.count(name);
    await context.advance(
      Math.round(context.random.next() * context.pickOne([100, 2_000, 8_000, 20_000])),
    );
  }
}

function tick(scenario: Scenario): void {
  const { context, cluster, oracle } = scenario;
  cluster.tick();
  oracle.tick();
  // Stands in for file sync, which binds a folder once it sees the application write to it.
  for (const {
    request: { taskId },
    mount,
    directory: { name: volume },
  } of cluster.hosts.filter(isReachable).flatMap(({ engine }) => engine.running)) {
    const task = formOf(mount) === "roaming" && cluster.state.tasks.get(taskId);
    if (task && isUnboundVolume(cluster.state, task, volume))
      cluster.commit({ kind: "bind_volume", taskId, volume });
  }
  for (const { reason, nodes } of [
    ...(cluster.leader?.scheduler?.explanations.get().values() ?? []),
  ].flat()) {
    const decision = nodes.find((each) => each.decision)?.decision;
    context.count(`wait: ${decision ?? reason}`);
  }
  context.after(tickMs, () => tick(scenario));
}
