// The one list of checks for a user's change, whichever client or kind of workload it comes from.

import type { Abortable } from "../../../lib/index.ts";
import { findServer } from "../../../model/state/databases/database-data.ts";
import type { Command } from "../../../model/state/index.ts";
import { listAwaitingSave } from "../../../model/state/restore-points/progress.ts";
import type { DeployReview } from "../../../node/consensus/deploy-gate.ts";
import type { DataNodes } from "../../backups/release-data/save-steps.ts";
import { foreignOwnerNotices } from "../foreign-owners.ts";
import { type ProtectionDeps, reviewProtection } from "../protection/review.ts";
import { collectStorageNotices } from "../storage-notices.ts";
import { unusedNetworkNotices } from "../unused-networks.ts";
import { type FindFiles, reviewAbandonedData } from "./abandoned-data.ts";
import type { CheckSuccessor } from "./database-conflicts.ts";
import { type Finding, toWarnings } from "./finding.ts";
import {
  isRollback,
  listClientSpecs,
  listRemoved,
  type ProposedChange,
  proposeChange,
} from "./proposed-change.ts";
import { reviewPlatforms } from "./review-platforms.ts";
import { reviewRestrictions } from "./review-restrictions.ts";
import { reviewStopFirst } from "./review-stop-first.ts";

export type ReviewDeps = ProtectionDeps & {
  readonly findFiles: FindFiles;
  readonly checkSuccessor: CheckSuccessor;
  readonly assessData: DataNodes["assess"];
};

type Reviewer = (
  change: ProposedChange,
  deps: ReviewDeps,
  options: Abortable,
) => readonly Finding[] | Promise<readonly Finding[]>;

const reviewers: readonly Reviewer[] = [
  reviewPlatforms,
  reviewDatabases,
  reviewAbandonedData,
  reviewRestorePoints,
  reviewStorage,
  reviewStores,
  reviewProtection,
  reviewExports,
  reviewNames,
  reviewRestrictions,
  reviewPorts,
  reviewSiblingRoutes,
  reviewStopFirst,
  reviewNewDefaults,
];

export function createDeployReview(deps: ReviewDeps): DeployReview {
  return async (state, commands, options) => {
    const { observations } = deps.facts();
    const change = proposeChange({ state, observations }, commands, options);
    const findings: Finding[] = [];
    for (const review of reviewers) findings.push(...(await review(change, deps, options)));
    const error = findings
      .filter((finding) => finding.kind === "error")
      .find(({ isFinal }) => isFinal || commands.every(mayBeRefused));
    if (error !== undefined) {
      const message = options.isPublic ? error.message : formatRefusal(error);
      return {
        refusal: { kind: "rejected", code: error.code, message },
        warnings: [],
        protection: [],
      };
    }
    const problems = findings.filter(({ kind }) => kind === "warning" || kind === "error");
    const promises = findings.filter(({ kind }) => kind === "protection");
    const stopsFirst = findings.find(({ kind }) => kind === "stop_first")?.message;
    return {
      ...(stopsFirst !== undefined && { stopsFirst }),
      warnings: [...new Set(problems.map(formatLine))],
      protection: promises.map(formatLine),
    };
  };
}

function mayBeRefused(command: Command): boolean {
  const { kind } = command;
  // Objects arrive in any order, so the next one may solve the problem.
  if (kind === "put_object" || kind === "delete_object") return false;
  // A route class must take effect for all its other routes.
  if (kind === "put_automation") return false;
  // A rollback is the way out of an outage.
  return !isRollback(command);
}

function formatRefusal({ message, details }: Finding): string {
  if (details === undefined) return message;
  return [`${message} No service was changed.`, ...details].join("\n  ");
}

/** A warning may become an HTTP header, which has no line breaks. */
function formatLine({ message, details = [] }: Finding): string {
  return [message, ...details].join(" ");
}

function reviewStorage(change: ProposedChange): readonly Finding[] {
  const { before, after, observations, specs, within } = change;
  // The new specs are compared with the old services and data, but mount the claims that they bring.
  const state = { ...before, ...(after.objects && { objects: after.objects }) };
  const options = { removed: listRemoved(change), within };
  return toWarnings(collectStorageNotices({ state, observations }, specs, options));
}

async function reviewDatabases(
  change: ProposedChange,
  { checkSuccessor }: ReviewDeps,
  options: Abortable,
): Promise<readonly Finding[]> {
  if (!change.specs.some((spec) => findServer(spec))) return [];
  const checks = await import("./database-conflicts.ts");
  const message =
    checks.findDatabaseConflict(change) ??
    (await checks.checkSuccessors(change, checkSuccessor, options));
  if (message === undefined) return toWarnings(checks.describeUnsavedUpdates(change));
  return [{ kind: "error", code: "conflict", message, isFinal: true }];
}

async function reviewRestorePoints(
  change: ProposedChange,
  deps: ReviewDeps,
  options: Abortable,
): Promise<readonly Finding[]> {
  if (listAwaitingSave(change.after).length === 0 && !change.commands.some(isRollback)) return [];
  const { reviewLeftData, reviewUnsavedData } = await import("./review-restore-points.ts");
  return [...reviewLeftData(change), ...(await reviewUnsavedData(change, deps, options))];
}

async function reviewStores(
  { after, observations, specs }: ProposedChange,
  { clock }: ProtectionDeps,
): Promise<readonly Finding[]> {
  const { unspreadStoreNotices } = await import("../unspread-stores.ts");
  return toWarnings(unspreadStoreNotices({ state: after, observations, now: clock.now() }, specs));
}

async function reviewExports(change: ProposedChange): Promise<readonly Finding[]> {
  const { describeLocalExports } = await import("./local-exports.ts");
  return toWarnings(describeLocalExports(change));
}

async function reviewPorts(change: ProposedChange): Promise<readonly Finding[]> {
  const { reviewPrivatePorts } = await import("./review-private-ports.ts");
  return reviewPrivatePorts(change);
}

async function reviewSiblingRoutes(change: ProposedChange): Promise<readonly Finding[]> {
  const { describeSiblingRoutes } = await import("./sibling-routes.ts");
  return toWarnings(describeSiblingRoutes(change));
}

async function reviewNewDefaults(change: ProposedChange): Promise<readonly Finding[]> {
  const { describeNewDefaults } = await import("../changed-defaults/notices.ts");
  return toWarnings(describeNewDefaults(change));
}

/** Only a Compose file can name the volumes and networks of other namespaces. */
function reviewNames(change: ProposedChange): readonly Finding[] {
  const specs = listClientSpecs(change);
  return toWarnings([
    ...foreignOwnerNotices(specs, change.before),
    ...unusedNetworkNotices(specs, change.before),
  ]);
}
