// Finds the unchanged services that a commit deploys again, so that the project moves as a whole.

import { awaitedJobsOf, unmountedSecretsOf } from "../../../model/spec/index.ts";
import { classifyDrift, wasSavedRolledBack } from "../../../model/state/automation/source-drift.ts";
import { composeKind } from "../../../model/state/automation/source-inventory.ts";
import { findStoredValue, lastVersion, serviceKeyOf } from "../../../model/state/index.ts";
import { findLastDeploy } from "../../../model/state/releases/undone-releases.ts";
import type { RenderedCompose } from "../render/rendered.ts";
import type { Desired, SyncProgress } from "./sync-progress.ts";

/**
 * Empty unless the commit changes the project, or a user has requested the sync. Otherwise the same
 * failure would repeat forever. Call it before the removed services are marked.
 */
export function listUndoneServices(
  progress: SyncProgress,
  project: RenderedCompose,
  declared: readonly Desired[],
): readonly Desired[] {
  const names = new Set(declared.map(({ name }) => name));
  // It removes a service, or declares one again that an earlier commit has removed.
  const changesServices = progress.inventory.resources.some(
    ({ kind, name, isRemoved = false }) => kind === composeKind && isRemoved === names.has(name),
  );
  const isRolledBack = (each: Desired) => hasGoneBack(progress, each);
  const isRelease =
    changesServices ||
    declared.some(
      (each) => progress.isChanged(each) || (isRolledBack(each) && progress.needsWrite(each)),
    );
  const undone = new Set(isRelease ? declared.filter((each) => isUndone(progress, each)) : []);
  // Nor may a service start after an older migration, which a user has rolled back by itself.
  const written = new Set(
    declared
      .filter((each) => undone.has(each) || progress.needsWrite(each))
      .map(({ name }) => name),
  );
  const awaited = new Set(
    project.services
      .filter(({ spec }) => written.has(spec.name))
      .flatMap(({ spec }) => awaitedJobsOf(spec)),
  );
  return declared.filter(
    (each) => undone.has(each) || (awaited.has(each.name) && isRolledBack(each)),
  );
}

/** Whether a service went back with its project, or has not completed a release that failed. */
function isUndone(progress: SyncProgress, desired: Desired): boolean {
  if (wasSavedRolledBack(progress.entryOf(desired))) return true;
  const service = progress.findLive(desired)?.service;
  const membership = service && findLastDeploy(progress.state, serviceKeyOf(service.spec));
  if (service === undefined || membership === undefined) return false;
  // A certificate that has gone back shows in no spec.
  const values = unmountedSecretsOf(service.spec).map((each) =>
    findStoredValue(progress.state, each),
  );
  if (values.some((value) => value && value.current < lastVersion(value))) return true;
  const { release, member } = membership;
  if (release.outcome === "failed" && !member.isDone) return true;
  if (release.outcome !== "rolled_back" && release.cause !== "rollback") return false;
  return (
    hasGoneBack(progress, desired) ||
    service.rollout === "rolled_back" ||
    service.pauseCause === "failed"
  );
}

/** The commit declares the service, so it no longer counts that an earlier one has removed it. */
function hasGoneBack(progress: SyncProgress, desired: Desired): boolean {
  const { isRemoved: _earlier, ...entry } = progress.entryOf(desired);
  return classifyDrift(entry, progress.findLive(desired)) === "rolled_back";
}
