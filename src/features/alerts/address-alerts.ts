// Detects a public address that does not lead to exactly one node that can serve.

import { elapsedMs } from "../../lib/index.ts";
import { type ClusterNode, memberStatus, unknownAfterMs } from "../../model/state/index.ts";
import {
  findAddressRecord,
  findFloatingAddress,
  listAddressCandidates,
  listAddressHolders,
  mayBeServing,
} from "../../model/state/network/address-holders.ts";
import { commandAction } from "./actions.ts";
import { type AlertCandidate, type AlertReason, clusterSubject } from "./alert.ts";
import type { AlertContext } from "./context.ts";

/** Longer than a move takes, and the reports of it. */
const delayMs = 10_000;

export function* detectAddressAlerts(context: AlertContext): Iterable<AlertCandidate> {
  const record = findAddressRecord(context.state);
  if (record === undefined) return;
  const { spec, status, generation } = record;
  if (spec.isSuspended) {
    yield toAlert("address_suspended", {
      severity: "warning",
      cause: "The public address was restored from a backup, and does not lead to this cluster.",
      remedy: "Set it again once the original cluster is gone, or remove it.",
    });
  } else if (spec.hook === undefined) {
    yield* detectHolderAlerts(context, spec.address ?? "");
  } else if (status?.error !== undefined && status.generation === generation) {
    // The hook's output may hold a provider's credentials, so the alert does not quote it.
    yield toAlert("address_hook_failed", {
      severity: "broken",
      cause: "The address hook fails, so clients may be sent to a node that is not ready.",
      remedy: "Fix the hook on the leader; the call is repeated until it succeeds.",
    });
  }
}

function* detectHolderAlerts(context: AlertContext, address: string): Iterable<AlertCandidate> {
  const holders = listAddressHolders(context);
  if (holders.length > 1) {
    yield toAlert("address_conflict", {
      severity: "broken",
      delayMs,
      cause: `Several nodes hold the floating address ${address}: ${formatNames(holders)}.`,
      remedy: "Allow VRRP (IP protocol 112) between them in every firewall.",
    });
  }
  const [holder] = holders;
  const problem = holder && findHolderProblem(context, holder);
  if (holder && problem) {
    yield toAlert("address_holder_unready", {
      severity: problem.severity,
      delayMs,
      cause: `${holder.name} holds the floating address ${address}, but ${problem.clause}.`,
      remedy: problem.remedy,
    });
  }
  const candidates = listAddressCandidates(context.state);
  if (holders.length === 0 && !candidates.some((node) => mayHoldUnreported(context, node))) {
    const areAllAlive = candidates.every(
      ({ id }) => memberStatus(context.observations, id) === "alive",
    );
    yield toAlert("address_unheld", {
      severity: "broken",
      delayMs,
      cause: `No ${areAllAlive ? "node" : "reachable node"} holds the floating address ${address}.`,
      remedy: "Check that a node meets its constraints, is ready and has keepalived.",
    });
  }
}

type HolderProblem = Pick<AlertCandidate, "severity" | "remedy"> & { readonly clause: string };

function findHolderProblem(context: AlertContext, holder: ClusterNode): HolderProblem | undefined {
  const { observations, log } = context;
  if (memberStatus(observations, holder.id) !== "alive") {
    // Without a quorum, this node may be the one that is cut off.
    if (!log.hasQuorum || mayHoldUnreported(context, holder)) return undefined;
    return {
      severity: "broken",
      clause: "the cluster cannot reach it",
      remedy: `Restore the connection to the cluster port of ${holder.name}, or turn that host off so that the address moves.`,
    };
  }
  const unready = observations.reports.get(holder.id)?.vrrp?.unready;
  if (unready === undefined) return undefined;
  return {
    // A drained node still serves every route.
    severity: unready === "drained" ? "warning" : "broken",
    clause: `it is not ready (${unready})`,
    remedy: "Make it ready, or another node that can hold the address.",
  };
}

function formatNames(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ name }) => name).join(", ");
}

/** keepalived keeps the address while its node's daemon is down. */
function mayHoldUnreported({ observations, nowMs }: AlertContext, node: ClusterNode): boolean {
  const member = observations.members.get(node.id);
  if (member === undefined || member.status === "alive") return false;
  if (member.status === "suspect" && elapsedMs(member.sinceMs, nowMs) > unknownAfterMs)
    return false;
  return mayBeServing(observations, node) && observations.reports.get(node.id)?.vrrp !== undefined;
}

export function hasOneHolder(context: AlertContext): boolean {
  return (
    findFloatingAddress(context.state) === undefined || listAddressHolders(context).length === 1
  );
}

function toAlert(
  reason: AlertReason,
  fields: Pick<AlertCandidate, "severity" | "delayMs" | "cause" | "remedy">,
): AlertCandidate {
  const actions = [commandAction("Show the address", "skein node address show")];
  return { ...clusterSubject(reason), tasks: 0, sinceMs: undefined, actions, ...fields };
}
