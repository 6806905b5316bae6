// Decides which members of a new release wait for a restore point.

import { serviceKey } from "../../../lib/index.ts";
import { withoutPin } from "../../spec/images/image-reference.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findServer } from "../databases/database-data.ts";
import { imagesOf } from "../image-prefetch.ts";
import { findDeployedRevision, isMigration, listWaitingServices } from "../migrations.ts";
import { listProjectServices } from "../releases/project-services.ts";
import type { Release, ReleaseMember } from "../releases/release-record.ts";
import { sameValue } from "../same-value.ts";
import { mayHaveRunOnData } from "./progress.ts";
import { listChangeableData, listOwnData } from "./release-data.ts";

type Change = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly namespace: string;
};

/** Marks the members that can change data, and makes them wait unless they decline. */
export function withSaving(change: Change, release: Release, superseded: readonly Release[]) {
  const { after, namespace } = change;
  const services: string[] = [];
  const members = release.members.map(({ changesData: _earlier, ...member }): ReleaseMember => {
    const service = after.services.get(serviceKey(namespace, member.name));
    if (service === undefined || member.isDone || service.spec.awaitsRemoval) return member;
    if (!isNewProgram(change, service, member)) return member;
    if (listChangeableData(after, [service]).length === 0) return member;
    if (!declines(after, service)) services.push(member.name);
    return { ...member, changesData: true };
  });
  // A restore keeps what it replaces.
  if (services.length === 0 || release.restore !== undefined) return { ...release, members };
  // The old side of this release is that of the superseded one, whose data is in an earlier point.
  const isLate = superseded.some(mayHaveRunOnData) && ({ mayHaveWrites: true } as const);
  return { ...release, members, data: { services, phase: "staging", ...isLate } } as const;
}

/** Whether a member gets an image or a migration that is newer than what the data has seen. */
function isNewProgram(change: Change, service: Service, member: ReleaseMember): boolean {
  const { spec, templates } = service;
  const { previous, revision } = member;
  const runsMigration = isMigration(spec, change.after);
  if (previous === undefined) {
    const isFirstDeploy = listProjectServices(change.before, change.namespace).length === 0;
    return (runsMigration && !isFirstDeploy) || takesOverData(change, service);
  }
  if (findDeployedRevision(service, revision) <= findDeployedRevision(service, previous))
    return false;
  const old = templates.get(previous);
  if (old === undefined) return true;
  if (runsMigration) return !sameValue(old, spec.template);
  return !imagesOf(spec.template).isSubsetOf(imagesOf(old));
}

/** Whether a new service finds data that another image has written, as after `down` or a rename. */
function takesOverData({ before, after }: Change, service: Service): boolean {
  const { image } = findServer(service.spec) ?? service.spec.template;
  return listOwnData(after, service).some(({ name, location }) => {
    const recorded = location.database?.use?.image;
    if (recorded !== undefined) return findServer(service.spec) && recorded !== image;
    const former = before.storage?.get(name)?.formerUses ?? [];
    const orphans = location.users
      .flatMap((key) => after.services.get(key)?.spec ?? [])
      .filter(({ awaitsRemoval }) => awaitsRemoval);
    const images = [...former, ...orphans.map(({ template }) => template)];
    return (
      images.length > 0 && images.every((each) => withoutPin(each.image) !== withoutPin(image))
    );
  });
}

/** A migration follows the services that wait for it. */
function declines(state: ClusterState, service: Service): boolean {
  if (service.spec.skipsRestorePoint) return true;
  const waiting = listWaitingServices(state.services, service);
  return waiting.length > 0 && waiting.every(({ spec }) => spec.skipsRestorePoint);
}
