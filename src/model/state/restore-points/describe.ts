// Words what a newer version has done to the data, and the command that returns it.

import { formatIsoTime } from "../../../lib/format-time.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";
import { findMembers, findMembership, releasesOf } from "../releases/release.ts";
import { type DataSources, findDataSources, findOldSide } from "./find-sources.ts";

export const declineRemedy = "To update without one, give the service `x-restore-point: false`.";

/** Undefined if no later version has run on the data of a release. */
export function describeNewerData(state: ClusterState, namespace: string, target: number) {
  const sources = findDataSources(state, namespace, target);
  if (sources.releases.length === 0) return undefined;
  const names = sources.releases
    .flatMap(({ members }) => members.filter(({ changesData }) => changesData))
    .map(({ name }) => name);
  const subject = names.length > 0 ? ` of ${[...new Set(names)].join(", ")}` : "";
  const fact = `A later version${subject} has run on the data, and may have migrated it.`;
  return `${fact} ${describeWayBack(namespace, target, sources)}`;
}

export function describeWayBack(namespace: string, target: number, sources: DataSources): string {
  const { gap, points, replaced } = sources;
  if (gap !== undefined)
    return `No restore point from before release ${gap.number} is kept, so only a backup can return the data.`;
  const atMs = Math.min(...[...points, ...replaced].map((source) => source.atMs));
  return `To return to release ${target} with its data of ${formatIsoTime(atMs)}: ${formatDataRollback(namespace, target)}`;
}

function formatDataRollback(namespace: string, target: number): string {
  return `skein rollback --to ${target} --data -n ${namespace}`;
}

/** The release before the first one that gave a service a later version which can change data. */
export function findReleaseBeforeUpdate(state: ClusterState, service: Service) {
  const { namespace, name } = service.spec;
  const deployed = findDeployedRevision(service, service.revision);
  const update = releasesOf(state, namespace).find((release) =>
    findMembers(release, name).some(
      ({ changesData, revision }) =>
        changesData && findDeployedRevision(service, revision) > deployed,
    ),
  );
  return update && findOldSide(state, namespace, update.number)?.number;
}

/** For a service that is, or was to be, on the old side of a release while its data is not. */
export function describeDataLeftBehind(state: ClusterState, service: Service) {
  const target = findOwnSide(state, service);
  return target === undefined
    ? undefined
    : describeNewerData(state, service.spec.namespace, target);
}

/** The command that returns such data, if it is kept. */
export function findDataRollback(state: ClusterState, service: Service): string | undefined {
  const { namespace } = service.spec;
  const target = findOwnSide(state, service);
  if (target === undefined) return undefined;
  const { releases, gap } = findDataSources(state, namespace, target);
  return releases.length > 0 && !gap ? formatDataRollback(namespace, target) : undefined;
}

function findOwnSide(state: ClusterState, { spec }: Service): number | undefined {
  const release = findMembership(state, serviceKeyOf(spec))?.release;
  if (release === undefined) return undefined;
  const hasFailed = release.outcome === "rolled_back" || release.outcome === "failed";
  return hasFailed ? findOldSide(state, spec.namespace, release.number)?.number : release.source;
}
