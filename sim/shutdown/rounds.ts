// The planned stops of the shutdown simulation, and the faults that interrupt them.

import { shutdownLimitMs } from "../../src/features/shutdown/sequence.ts";
import { plannedStopMs } from "../../src/model/state/replication/failover-rules.ts";
import { isShuttingDown } from "../../src/model/state/scheduling/shutdown.ts";
import { failOver } from "../replication/actions.ts";
import type { StorageHost } from "../storage/cluster.ts";
import type { ShutdownScenario } from "./scenario.ts";

/** Longer than a failover or a standby's replacement waits, but within the shutdown's expiry. */
const longAbsenceMs = plannedStopMs + 90_000;

/** A boot ends before or after an ordinary failover would have. */
function drawBootMs(scenario: ShutdownScenario): number {
  return 1_000 + scenario.randomMs(scenario.context.pickOne([10_000, 100_000]));
}

async function awaitExit({ context }: ShutdownScenario, host: StorageHost): Promise<void> {
  const tookMs = await context.time.until(shutdownLimitMs, () => host.daemon === undefined, 100);
  if (tookMs === undefined) throw new Error(`liveness: the daemon of ${host.name} does not exit`);
}

function awaitBoot({ context, faultsEndAtMs }: ShutdownScenario): Promise<void> {
  return context.advance(Math.max(0, faultsEndAtMs - context.now) + 100);
}

function shuffleHosts({ cluster, context }: ShutdownScenario): readonly StorageHost[] {
  const ranked = cluster.hosts.map((host) => ({ host, rank: context.random.next() }));
  return ranked.sort((a, b) => a.rank - b.rank).map(({ host }) => host);
}

function injectFault(scenario: ShutdownScenario, host: StorageHost): void {
  const { cluster, context } = scenario;
  if (!isShuttingDown(cluster.state.nodes.get(host.id))) scenario.failed.add(host);
  const fault = context.pickOne(["power loss", "daemon crash", "partition"]);
  const ms = drawBootMs(scenario);
  context.count(fault);
  if (fault === "power loss") {
    scenario.powerCycle(host, ms);
  } else if (fault === "daemon crash") {
    cluster.stop(host, { losesPower: false });
    scenario.later(ms, () => cluster.start(host));
  } else {
    cluster.partition(host, true);
    scenario.later(ms, () => cluster.partition(host, false));
  }
}

/** The leader's successor knows nothing of how long an extension has lasted. */
function replaceLeader(scenario: ShutdownScenario): void {
  scenario.cluster.leader?.isLeader.set(false);
  scenario.context.count("new leader");
}

/** Under an extended lease no failover is automatic, so an operator often begins one. */
function mayFailOver(scenario: ShutdownScenario, withinMs: number): void {
  if (scenario.context.chance(0.7))
    scenario.later(scenario.randomMs(withinMs), () => failOver(scenario, true));
}

/** Each begins with a healthy cluster. */
export const rounds = {
  async "reboot of the primary"(scenario) {
    const { primary, context } = scenario;
    scenario.reboot(primary, context.chance(0.3) ? longAbsenceMs : drawBootMs(scenario));
    await awaitExit(scenario, primary);
    if (scenario.primary === primary)
      throw new Error(`handover: ${primary.name} is still the primary`);
  },

  async "stop of the primary's daemon"(scenario) {
    const { primary, context } = scenario;
    scenario.stopDaemon(primary, 60_000 + drawBootMs(scenario));
    await awaitExit(scenario, primary);
    await context.advance(50_000);
    if (scenario.running.length === 0)
      throw new Error(`handover: the database has stopped with the daemon of ${primary.name}`);
  },

  async "reboots in turn"(scenario) {
    for (const host of shuffleHosts(scenario)) {
      scenario.reboot(host, drawBootMs(scenario));
      await awaitExit(scenario, host);
      await awaitBoot(scenario);
      await scenario.context.advance(scenario.context.pickOne([0, 2_000, 15_000]));
    }
  },

  async "overlapping reboots"(scenario) {
    const { context } = scenario;
    const gapMs = context.pickOne([10, 3_000, 15_000]);
    for (const host of shuffleHosts(scenario).slice(context.pickOne([0, 0, 1]))) {
      scenario.reboot(host, 20_000 + drawBootMs(scenario));
      await context.advance(scenario.randomMs(gapMs));
    }
  },

  async "interrupted reboot"(scenario) {
    const { context } = scenario;
    scenario.reboot(scenario.primary, drawBootMs(scenario));
    const phase = context.pickOne(["preparing", "stopping", "promoting"]);
    await context.time.until(10_000, () => scenario.group?.operation?.phase === phase, 20);
    for (const host of shuffleHosts(scenario).slice(context.pickOne([1, 2, 2]))) {
      injectFault(scenario, host);
      await context.advance(scenario.randomMs(3_000));
    }
  },

  /** No standby can take over in time, so only the last snapshot saves the writes. */
  async "power-off without a handover"(scenario) {
    const { cluster, primary } = scenario;
    const cordonOthers = (isCordoned: boolean) => {
      for (const { id } of cluster.hosts.filter((host) => host !== primary))
        cluster.commit({ kind: "cordon_node", nodeId: id, isCordoned });
    };
    cordonOthers(true);
    scenario.reboot(primary, longAbsenceMs);
    await awaitExit(scenario, primary);
    cordonOthers(false);
    await scenario.context.advance(longAbsenceMs - 1_000);
    if (scenario.primary === primary) throw new Error("liveness: the failover waits without end");
  },

  /** The daemon exits without extending its lease. */
  async "SIGTERM, then power-off"(scenario) {
    const { primary } = scenario;
    scenario.cluster.terminate(primary);
    await scenario.context.advance(scenario.randomMs(10_000));
    if (scenario.context.chance(0.5)) return scenario.powerCycle(primary, drawBootMs(scenario));
    // All nodes go down and the primary boots last, so no running daemon knows of its stop.
    for (const host of scenario.cluster.hosts) {
      const delayMs = host === primary ? 100_000 : 0;
      scenario.powerCycle(host, delayMs + drawBootMs(scenario));
    }
  },

  async "slow upgrade"(scenario) {
    const { primary } = scenario;
    const [before] = scenario.running;
    scenario.upgrade(primary, 1_000 + scenario.randomMs(55_000));
    await awaitExit(scenario, primary);
    await awaitBoot(scenario);
    await scenario.context.advance(20_000);
    if (scenario.running[0]?.startedAtMs !== before?.startedAtMs)
      throw new Error("undisturbed upgrade: the database's container was restarted");
  },

  /** The primary is cut off while it holds an extended lease, or gives that up. */
  async "partitioned upgrade"(scenario) {
    const { cluster, context, primary } = scenario;
    scenario.upgrade(primary, 1_000);
    await awaitExit(scenario, primary);
    await context.advance(scenario.randomMs(3_000));
    scenario.failed.add(primary);
    cluster.partition(primary, true);
    mayFailOver(scenario, 30_000);
    scenario.later(130_000, () => cluster.partition(primary, false));
  },

  async "slow restart"(scenario) {
    const { context, primary } = scenario;
    const [before] = scenario.running;
    // Sometimes the next daemon is stopped too, while it gives up the first extension.
    for (let left = context.pickOne([1, 1, 2]); left > 0; left -= 1) {
      scenario.restart(primary, 1_000 + scenario.randomMs(context.pickOne([60_000, 280_000])));
      await awaitExit(scenario, primary);
      if (context.chance(0.3)) replaceLeader(scenario);
      await awaitBoot(scenario);
      await context.advance(scenario.randomMs(3_000));
    }
    await context.advance(20_000);
    if (scenario.running[0]?.startedAtMs !== before?.startedAtMs)
      throw new Error("undisturbed restart: the database's container was restarted");
  },

  /**
   * The database runs on without its daemon for longer than `max_loss`. Only an operator may fail it
   * over, and it has to stop before that failover ends.
   */
  async "daemon that stays away"(scenario) {
    const { context, primary } = scenario;
    scenario.failed.add(primary);
    const event = context.pickOne(["nothing", "new leader", "power loss", "failover"]);
    const eventAtMs = scenario.randomMs(plannedStopMs);
    const failedOverMs = (event === "new leader" ? eventAtMs : 0) + plannedStopMs + 60_000;
    // A copy that stays away this long may be replaced by a full one.
    scenario.isSeeded = false;
    scenario.restart(primary, failedOverMs + 5_000);
    await awaitExit(scenario, primary);
    await context.advance(eventAtMs);
    if (event === "new leader") replaceLeader(scenario);
    if (event === "power loss") scenario.powerOff(primary);
    if (event === "failover") failOver(scenario, true);
    await context.advance(failedOverMs - eventAtMs);
    if (event === "failover" && scenario.primary === primary)
      throw new Error("prompt failover: it waits twice");
  },

  /** The new version does not start for a long time, while the database runs on. */
  async "upgrade that stays away"(scenario) {
    const { primary } = scenario;
    scenario.failed.add(primary);
    scenario.isSeeded = false;
    scenario.upgrade(primary, longAbsenceMs + 60_000);
    await awaitExit(scenario, primary);
  },

  /** The next daemon reaches the quorum, but its host fails before the standbys have caught up. */
  async "power loss after a slow restart"(scenario) {
    const { context, primary } = scenario;
    scenario.failed.add(primary);
    scenario.isSeeded = false;
    scenario.restart(primary, 100_000 + scenario.randomMs(100_000));
    await awaitExit(scenario, primary);
    scenario.areTransfersFailing = true;
    await awaitBoot(scenario);
    await context.advance(scenario.randomMs(12_000));
    scenario.powerCycle(primary, 100_000);
    scenario.areTransfersFailing = false;
  },

  /** The primary is cut off while it asks for the extension, holds it, or gives it up. */
  async "partitioned restart"(scenario) {
    const { cluster, context, primary } = scenario;
    scenario.failed.add(primary);
    // After an early failover, it is a standby that fails for five minutes, and is replaced.
    scenario.isSeeded = false;
    scenario.restart(primary, 1_000 + scenario.randomMs(3_000));
    await context.advance(scenario.randomMs(context.pickOne([100, 8_000])));
    cluster.partition(primary, true);
    if (context.chance(0.3))
      scenario.later(scenario.randomMs(plannedStopMs), () => replaceLeader(scenario));
    mayFailOver(scenario, plannedStopMs);
    scenario.later(longAbsenceMs, () => cluster.partition(primary, false));
  },

  /** The operator removes a primary whose host still runs the database. */
  async "removal during a restart"(scenario) {
    const { cluster, context, primary } = scenario;
    scenario.failed.add(primary);
    // The node returns as a new member, and needs a full copy.
    scenario.isSeeded = false;
    if (context.chance(0.5)) scenario.restart(primary, longAbsenceMs);
    else scenario.upgrade(primary, longAbsenceMs);
    await awaitExit(scenario, primary);
    await context.advance(scenario.randomMs(30_000));
    const removedId = primary.id;
    cluster.commit({ kind: "remove_node", nodeId: removedId });
    mayFailOver(scenario, 10_000);
    await awaitBoot(scenario);
    // No standby has taken over by itself.
    if (scenario.group?.primary === removedId) {
      failOver(scenario, true);
      await context.advance(60_000);
    }
    scenario.powerOff(primary);
    cluster.join(primary);
  },
} satisfies Record<string, (scenario: ShutdownScenario) => Promise<void>>;
