// Keeps the alert about a lost quorum on this node, until it can be committed to the outboxes.

import { z } from "zod";
import {
  type Abortable,
  type Cell,
  type Controller,
  type NodeId,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import { quorumReporters } from "../../model/state/automation/quorum-reporters.ts";
import { type PublicAlert, publicAlertSchema } from "../../model/state/automation/receiver.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import { memberStatus, nodeName } from "../../model/state/index.ts";
import { isShuttingDown, shutdownExpiryMs } from "../../model/state/scheduling/shutdown.ts";
import type { NotifierDeps } from "./deps.ts";
import { matchesFilters, mergeEntry } from "./outbox.ts";
import { createClusterAlert } from "./public-alert.ts";
import { writeStatus } from "./write-status.ts";

export const outageSchema = z.object({
  alert: publicAlertSchema,
  /** The receivers that this node has yet to send it to. */
  unsent: z.array(z.string()),
});

export type Outage = z.infer<typeof outageSchema>;
/** The caller persists its value across restarts. */
export type OutageCell = Cell<Outage | undefined>;

const pollMs = 1_000;
/** Longer than an election, or the restart of the only voter. */
const reportAfterMs = 15_000;
/** Applies while enough voters respond or are restarting for an upgrade. */
const leaderlessReportAfterMs = 60_000;
/** The other survivors record the outage this much later, in case the reporter is lost too. */
const recordLagMs = 10_000;

export function startQuorumLoop(deps: NotifierDeps, outage: OutageCell): Controller {
  const { self, state, observations, raft, clock, logger } = deps;
  let lostAtMs: number | undefined;
  // Not persisted: while this node was down, the outage may have ended and another begun.
  let hasReported = false;
  const isAlive = (id: NodeId) => id === self || memberStatus(observations.get(), id) === "alive";
  const receiversOf = (alert: PublicAlert) =>
    automationsOf(state.get(), "receiver")
      .filter(({ spec }) => matchesFilters(spec, alert))
      .map(({ name }) => name);

  /** A survivor cannot tell failed voters from a partition, so the text states only its view. */
  function createAlert(lostForMs: number): PublicAlert {
    const { voters } = raft.status.get();
    const missing = voters.filter((id) => !isAlive(id)).map((id) => nodeName(state.get(), id));
    const name = nodeName(state.get(), self);
    const unreachable = missing.length === 0 ? "" : ` (unreachable: ${missing.sort().join(", ")})`;
    return createClusterAlert("no_quorum", {
      severity: "broken",
      sinceMs: Math.round(clock.now() - lostForMs),
      summary: `${name} has no quorum: it reaches ${voters.length - missing.length} of ${voters.length} voters${unreachable} and no leader. Changes and failover are blocked, unless ${name} is only cut off from a working majority.`,
    });
  }

  function record(lostForMs: number): void {
    const { voters } = raft.status.get();
    // With more voters, a lost quorum takes more than one reboot.
    const isRebooting =
      voters.length === 1 && voters.every((id) => isShuttingDown(state.get().nodes.get(id)));
    if (isRebooting && lostForMs < shutdownExpiryMs) return;
    const { reports } = observations.get();
    const expected = voters.filter((id) => isAlive(id) || reports.get(id)?.isUpgrading);
    const isMinority = expected.length <= voters.length / 2;
    if (hasReported || lostForMs < (isMinority ? reportAfterMs : leaderlessReportAfterMs)) return;
    const alert = createAlert(lostForMs);
    hasReported = quorumReporters(state.get(), voters).find(isAlive) === self;
    if (hasReported) outage.set({ alert, unsent: receiversOf(alert) });
    else if (isMinority && lostForMs >= reportAfterMs + recordLagMs && !outage.get())
      outage.set({ alert, unsent: [] });
  }

  /** The leader then resolves it like any other alert. */
  async function handOver(options: Abortable): Promise<void> {
    const { alert, unsent = [] } = outage.get() ?? {};
    if (alert === undefined) return;
    await raft.barrier(options);
    for (const name of receiversOf(alert)) {
      const entry = { ...alert, isSent: !unsent.includes(name) };
      await writeStatus(
        deps,
        name,
        (status) => ({ ...status, outbox: mergeEntry(status.outbox, entry) }),
        options,
      );
    }
    outage.set(undefined);
  }

  const controller = startController({
    watch: [selectChanges(raft.status, ({ hasQuorum }) => [hasQuorum])],
    reconcile: async (options) => {
      if (raft.status.get().hasQuorum) {
        lostAtMs = undefined;
        hasReported = false;
        return await handOver(options);
      }
      lostAtMs ??= clock.monotonic();
      record(clock.monotonic() - lostAtMs);
      controller.wakeAfter(pollMs);
    },
    retryMaxMs: 5_000,
    failureMessage: "cannot record the end of a lost quorum for the receivers",
    clock,
    logger,
  });
  return controller;
}
