// Builds the error messages for a release that did not succeed.

import type { ReleaseView, ServiceView } from "../../api/contract/index.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError } from "./errors.ts";
import type { EndedRelease } from "./release-watch.ts";
import { clockSkewMs, describeFailedRun, describeFailedTasks } from "./rollout-failures.ts";

/** Describes the failure that made a release go back. The other services have none of their own. */
export async function describeReleaseCause(
  context: RolloutContext,
  { failedService, services: members, createdAt }: ReleaseView,
  services: readonly ServiceView[],
): Promise<readonly string[]> {
  const service = services.find(({ name }) => name === failedService);
  const member = members.find(({ name }) => name === failedService);
  if (service === undefined || member === undefined) return [];
  const { namespace, name, job, rollout } = service;
  const run = job?.runs.findLast(({ state }) => state === "failed");
  if (run !== undefined) return [await describeFailedRun(context, service, run)];
  const halt = rollout === "paused" ? "was paused" : "was rolled back";
  const what = (cause: string) =>
    member.previous === undefined || rollout === "normal"
      ? `The tasks of ${name} fail to start or keep exiting`
      : `The update of ${name} ${halt}: ${cause}`;
  const summary = (cause: string) => `${what(cause)}. See: skein events ${namespace}/${name}`;
  const since = new Date(Date.parse(createdAt) - clockSkewMs);
  const filter = { since, revisionOf: () => member.revision };
  return [await describeFailedTasks(context, service, summary, filter)];
}

/** Says that a release went back, and which services did not. */
export function describeRollback(
  namespace: string,
  release: ReleaseView,
  services: readonly ServiceView[],
): string {
  const { number, failedService, regainedAccess = [] } = release;
  const summary = `Release ${number} was rolled back because ${failedService} failed. Fix the cause, and deploy again.`;
  // Until a cluster has left 0.6, a release removes its orphans at once.
  const removed = release.removed
    .filter((name) => !services.some((each) => each.name === name))
    .map(
      (name) =>
        `${name} was removed and does not come back. To restore it, deploy a file that has it.`,
    );
  return [summary, ...listExceptions(namespace, release), ...regainedAccess, ...removed].join(
    "\n  ",
  );
}

/**
 * Names each member that is not on the same side as the others, with its remedy. The one that has
 * failed comes first, because the other members of its store wait for it.
 */
export function listExceptions(namespace: string, release: ReleaseView): readonly string[] {
  const rank = ({ name }: { readonly name: string }) => Number(name !== release.failedService);
  return release.services
    .toSorted((a, b) => rank(a) - rank(b))
    .map((member) => describeException(namespace, member))
    .filter((line) => line !== undefined);
}

function describeException(
  namespace: string,
  { name, exception, isStopped, remedy }: ReleaseView["services"][number],
): string | undefined {
  const key = `${namespace}/${name}`;
  switch (exception) {
    case "database":
      return `${name} stays on its new image, which has run on its data. ${remedy ?? `To go back: skein rollback ${key}`}`;
    case "failure_action":
      return `${name} stays on the new version because its \`failure_action\` is not \`rollback\`. To go back: skein rollback ${key}`;
    case "store":
      return `${name} stays on the new version with another member of its store, because stopping it could cost the majority. To go back, after that member: skein rollback ${key}`;
    case "changed":
      return `${name} was changed by another command, and stays as that left it. See: skein history ${key}`;
    case "taken":
      return `${name} did not go back whole, because another service has a port, a route or the storage that it had. See: skein history -n ${namespace}`;
    case undefined:
      return isStopped
        ? `${name} is new, so it was stopped, and serves nothing. The next deploy starts it. To remove it: skein rm ${key}`
        : undefined;
  }
}

/** What has become of the data of a release that went back. An exception may have said it already. */
export function describeData({
  isDataReturned,
  dataRemedy,
  services,
}: ReleaseView): readonly string[] {
  if (isDataReturned)
    return ["Its data went back too. No version had served since the restore point."];
  const isSaid = services.some(({ remedy }) => remedy?.includes("--data"));
  return dataRemedy === undefined || isSaid ? [] : [dataRemedy];
}

export function supersededError(namespace: string, { release, later }: EndedRelease): RolloutError {
  const names = new Set(release.services.map(({ name }) => name));
  const successor = later.find(
    ({ createdAt, services }) =>
      createdAt === release.endedAt || services.some(({ name }) => names.has(name)),
  );
  const summary =
    successor === undefined
      ? `Release ${release.number} did not complete: another command changed or removed its services. See: skein events -n ${namespace}`
      : `Release ${release.number} was superseded by release ${successor.number}, which another command began. To follow that: skein rollout status -n ${namespace}`;
  const lines = [summary, ...listExceptions(namespace, release)];
  return new RolloutError("conflict", lines.join("\n  "));
}
