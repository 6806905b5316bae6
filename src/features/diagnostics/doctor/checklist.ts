// The items of docs/how-to/production-checklist.md that the cluster's state can answer.
// They are advice: the cluster works without them, until something fails.

import type { Advice } from "../../../api/contract/index.ts";
import type { ClusterFacts } from "../../../api/views/service-views.ts";
import { pluralize } from "../../../lib/index.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { reportCoverage } from "../../../model/state/backups/coverage-report.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { findActiveAddress } from "../../../model/state/network/address-holders.ts";
import { findSinglePointsOfFailure } from "./single-points.ts";

export type ChecklistFacts = Pick<ClusterFacts, "state" | "observations" | "log">;

/** The fewest voters that keep a quorum when one is lost. */
const minVoters = 3;

/** Returns the open items. Pure. */
export function runChecklist(facts: ChecklistFacts, nowMs: number): readonly Advice[] {
  // With one node, only more nodes help, which the item about voters says.
  const hasPeers = facts.state.nodes.size > 1;
  return [
    ...checkBackups(facts, nowMs),
    ...checkReceivers(facts.state),
    ...checkVoters(facts),
    ...(hasPeers ? checkPublicAddress(facts.state) : []),
    ...(hasPeers ? findSinglePointsOfFailure(facts) : []),
  ];
}

/** Backups that fail or are paused are left to their alerts. */
function checkBackups({ state, observations }: ChecklistFacts, nowMs: number): Advice[] {
  const check = "backups";
  if (state.clusterBackup?.spec === undefined) {
    const message = "The cluster has no off-site backup, so it cannot be rebuilt on new hosts.";
    const remedy = "Back up its state and data: skein backup --to URL --secret NAME";
    return [{ check, message, remedy }];
  }
  const uncovered = reportCoverage(state, observations, nowMs).filter(
    (row) => row.state === "uncovered",
  );
  return [...Map.groupBy(uncovered, ({ remedy = "" }) => remedy)].map(([remedy, rows]) => {
    const names = [...new Set(rows.map(({ name }) => name))].join(", ");
    return { check, message: `The cluster's backup leaves out ${names}.`, remedy };
  });
}

function checkReceivers(state: ClusterState): Advice[] {
  const receivers = automationsOf(state, "receiver");
  if (receivers.some(({ spec }) => spec.namespaces === undefined)) return [];
  const message =
    receivers.length === 0
      ? "Alerts are sent to nobody."
      : "Every receiver is limited to some namespaces, so alerts about nodes are sent to nobody.";
  const remedy = "Add a receiver: skein notify add ops --format slack --url-file slack-url.txt";
  return [{ check: "receiver", message, remedy }];
}

function checkVoters({ state, log }: ChecklistFacts): Advice[] {
  if (log.voters.length >= minVoters) return [];
  const message =
    state.nodes.size === 1
      ? "The cluster has one node, so every service stops with it."
      : `The cluster has ${pluralize(log.voters.length, "voter")}, and needs ${minVoters} to keep its quorum when one is lost.`;
  return [{ check: "voters", message, remedy: suggestMoreVoters(state) }];
}

function suggestMoreVoters({ nodes, maxVoters }: ClusterState): string {
  const missingNodes = minVoters - nodes.size;
  if (missingNodes > 0) return `Add ${pluralize(missingNodes, "node")}: skein node add ssh://HOST`;
  if (maxVoters !== undefined && maxVoters < minVoters) return "Allow more voters: skein voters 3";
  return "A node gets no vote while it is down or drained. See: skein node ls";
}

function checkPublicAddress(state: ClusterState): Advice[] {
  if (findActiveAddress(state) !== undefined) return [];
  return [
    {
      check: "public_address",
      message: "The cluster has no public address, so clients of a lost node do not reach another.",
      remedy: "Unless a load balancer of your own does that: skein node address set ADDRESS",
    },
  ];
}
