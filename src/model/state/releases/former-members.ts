// Follows the removal of services in the records of their releases.

import { serviceKey } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import { listFinishedServices } from "../backups/finished-services.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { withTargetsOf } from "../network/port-targets.ts";
import { oldSettingsOf } from "./recorded-settings.ts";
import { findMembers, findRetained, isOpen, releasesOf } from "./release.ts";
import type { FormerMember, Release, ReleaseMember, Settings } from "./release-record.ts";

/** An unfinished migration stays in its open release, or removing it would let the others start. */
export function withoutMembers(history: readonly Release[], removed: ReadonlySet<string>) {
  return history.map((release): Release => {
    const members: ReleaseMember[] = [];
    for (const member of release.members) {
      const { previous: _gone, ...rest } = member;
      if (!removed.has(member.name)) members.push(member);
      else if (isOpen(release) && member.precedes && !member.isDone) members.push(rest);
    }
    const hasLostWork = members.length < release.members.length && isOpen(release);
    const isAbandoned = hasLostWork && members.every(({ isDone }) => isDone);
    const outcome = isAbandoned && release.outcome === "active" ? "superseded" : release.outcome;
    const { formerMembers: known = [] } = release;
    const listed = new Set([...members, ...known].map(({ name }) => name));
    const deleted = release.members
      .filter(({ name }) => removed.has(name) && !listed.has(name))
      .map(({ name, previous }): FormerMember => {
        return { name, isDeleted: true, ...(previous === undefined && { isNew: true }) };
      });
    const former = deleted.length > 0 && { formerMembers: [...known, ...deleted] };
    return { ...release, members, ...former, outcome };
  });
}

/**
 * Returns the releases of a namespace with whole specs for the orphans that are about to be removed,
 * because their templates and revision numbers go with them.
 */
export function withFormerMembers(
  state: ClusterState,
  namespace: string,
  orphans: ReadonlySet<string>,
): readonly Release[] {
  const leftOut = new Set<string>();
  const history = releasesOf(state, namespace);
  return history.map((release, position) => {
    const added: FormerMember[] = [];
    for (const member of release.members) {
      const { name, isStopped } = member;
      const service = state.services.get(serviceKey(namespace, name));
      if (service === undefined || !orphans.has(name)) continue;
      const unmarked = member.settings
        ? service
        : withNextSettings(service, history.slice(position));
      added.push(toFormerMember(state, unmarked, member, leftOut.has(name)));
      if (isStopped) leftOut.add(name);
      else leftOut.delete(name);
    }
    if (added.length === 0) return release;
    return { ...release, formerMembers: [...(release.formerMembers ?? []), ...added] };
  });
}

/**
 * For a member without settings, which is a database that a rollback has kept, or was recorded by
 * 0.6. The present spec will not do: it is marked for removal, and may have been stopped for that.
 */
function withNextSettings(service: Service, later: readonly Release[]): Service {
  const { name, template } = service.spec;
  const members = later.flatMap((release) => findMembers(release, name));
  const settings = members.map(oldSettingsOf).find((each) => each !== undefined);
  return settings === undefined ? service : { ...service, spec: { ...settings, template } };
}

function toFormerMember(
  state: ClusterState,
  service: Service,
  member: ReleaseMember,
  wasLeftOut: boolean,
): FormerMember {
  const isNew = member.previous === undefined || wasLeftOut;
  const previous = isNew ? undefined : findSpec(service, member.previous, oldSettingsOf(member));
  const isRemoved = member.settings?.awaitsRemoval === true;
  const spec = isRemoved ? undefined : findSpec(service, member.revision, member.settings);
  const hasFinished = previous !== undefined && listFinishedServices(state, [previous]).length > 0;
  return {
    name: member.name,
    ...(isNew && { isNew }),
    ...(isRemoved && { isRemoved }),
    ...(previous && { previous }),
    ...(spec && { spec }),
    ...(hasFinished && { hasFinished }),
  };
}

function findSpec(service: Service, revision = 0, settings?: Settings): ServiceSpec | undefined {
  const template = service.templates.get(findRetained(service, revision) ?? 0);
  if (template === undefined) return undefined;
  return { ...(settings ?? withTargetsOf(service, revision)), template };
}
