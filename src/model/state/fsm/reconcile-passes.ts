// The passes that follow every command, and bring the rest of the state in line with its change.

import { type ApplyResult, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { reconcilePublications } from "../frontends/frontend-rules.ts";
import { checkStateSize } from "../limits/check-state-size.ts";
import { checkMeteredQuotas } from "../objects/metered-quota.ts";
import { markOutdatedRuns } from "../outdated-runs.ts";
import { recordReleases } from "../releases/record-releases.ts";
import { checkProtection } from "../replication/protection-rules.ts";
import { reconcileGroups } from "../replication/reconcile-groups.ts";
import { pruneStoredValues } from "../secrets/prune-stored-values.ts";
import { reconcileAddresses } from "./apply-addresses.ts";
import { reconcileAlerts } from "./apply-alerts.ts";
import { reconcileClaims } from "./apply-claims.ts";
import { reconcileObjects, toServiceCommand } from "./apply-objects.ts";
import { reconcileOwners } from "./apply-owners.ts";
import { reconcilePodEdits } from "./apply-pod-edits.ts";
import { reconcileProtection } from "./apply-protection.ts";
import { reconcileRestorePoints } from "./apply-restore-points.ts";
import { reconcileRestores } from "./apply-restores.ts";
import { reconcileStorage } from "./apply-storage.ts";
import { activateStoredValues } from "./apply-stored-values.ts";
import type { Command } from "./command.ts";
import { pruneTemplates } from "./prune-templates.ts";

type Change = {
  readonly before: ClusterState;
  readonly command: Command;
  /** The command as far as it concerns services. */
  readonly cause: Command;
};

/** A pass may reject the command. Later passes then get the rejection, with the state unchanged. */
type Pass = (applied: ApplyResult, change: Change) => ApplyResult;

/** Each pass gets the result of those before it. */
const passes: readonly Pass[] = [
  // First, because it reacts only to the command's own changes of storage records and nodes.
  (applied, { before, command }) => reconcileGroups(before, command, applied),
  // Collecting deleted objects removes their services, which all later passes must see.
  (applied, { before }) => reconcileObjects(before, applied),
  // After objects, and before releases, which record whether a service is stopped.
  (applied, { before, cause }) => reconcileRestores(before, cause, applied),
  // Before stored values: a version is kept for as long as a template refers to it.
  reconcileTemplates,
  // A new current version revises the other services that mount it. The passes below read specs.
  (applied, { before, cause }) => activateStoredValues(before, cause, applied),
  // After stored values, whose revisions are a part of the release. It removes orphans.
  (applied, { before, command }) => recordReleases(before, command, applied),
  // After releases, whose records keep the versions that going back needs.
  (applied, { before }) => pruneValues(before, applied),
  // After objects and releases: a service that either removes loses its alerts too.
  (applied, { before, command }) => reconcileAlerts(before, command, applied),
  // After objects and stored values, because it allocates for the services as they leave them.
  (applied, { before, cause }) => reconcileAddresses(before, cause, applied),
  // Before claims, protection and owners, which read the records that it creates.
  (applied, { cause }) => reconcileStorage(cause, applied),
  // After objects and storage: it binds the claims that remain, and discards spent volumes.
  (applied, { before, command }) => reconcileClaims(before, command, applied),
  // After restores, and after storage and claims, whose discarded data loses its restore points.
  (applied, { before, command }) => reconcileRestorePoints(before, command, applied),
  // After storage and claims, which may discard data. No other pass reads the marks.
  (applied, { before, command }) => markOutdatedRuns(before, command, applied),
  // It follows removed tasks, and no other pass reads the edits.
  (applied, { before }) => reconcilePodEdits(before, applied),
  // After claims: a volume that was just provisioned or bound gets its claim's settings.
  (applied, { before, cause }) => reconcileProtection(before, cause, applied),
  // After stored values and protection: a secret that either has pruned loses its owner.
  (applied, { before, cause }) => reconcileOwners(before, cause, applied),
  // After the passes that add to the state, because limits count what they add, such as claims.
  enforceLimits,
  // After owners, which decide who may have a port, and after limits, which must not refuse a
  // command for a port that it gives to another namespace.
  publishReleasedPorts,
];

/** Runs all passes on the result of a command. */
export function reconcile(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const change = { before, command, cause: toServiceCommand(command) };
  let result = applied;
  for (const pass of passes) result = pass(result, change);
  return result;
}

function reconcileTemplates(applied: ApplyResult): ApplyResult {
  const { state, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  return { outcome, state: pruneTemplates(state) };
}

function pruneValues(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  return { outcome, state: pruneStoredValues(before, state) };
}

function enforceLimits(applied: ApplyResult, { before, command }: Change): ApplyResult {
  const { state } = applied;
  const unchanged = () => ({ ...before, index: state.index });
  const refusal = checkMeteredQuotas(before, state, command);
  if (refusal !== undefined) return rejected(unchanged(), "quota_exceeded", refusal);
  const violation = checkProtection(before, state, command);
  if (violation !== undefined) return rejected(unchanged(), "invalid", violation);
  const excess = checkStateSize(before, state, command);
  return excess === undefined ? applied : { state: unchanged(), outcome: excess };
}

/** A port that was just released may pass to a frontend, which then owns it. */
function publishReleasedPorts(applied: ApplyResult, { before, cause }: Change): ApplyResult {
  const published = reconcilePublications(before, applied);
  if (published.state === applied.state) return applied;
  return reconcileOwners(applied.state, cause, published);
}
