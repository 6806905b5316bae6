// The settings that releases have recorded for a service: its spec without the template.

import { isHalted } from "../../spec/service-queries.ts";
import type { ServiceSpec, TaskTemplate } from "../../spec/service-spec.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";
import { sameValue } from "../same-value.ts";
import { findMembers, releasesOf, withHalt } from "./release.ts";
import type { ReleaseMember, Settings } from "./release-record.ts";

export function settingsOf({ template: _template, ...settings }: ServiceSpec): Settings {
  return settings;
}

/** The settings that a member goes back to. */
export function oldSettingsOf({ previousSettings, settings }: ReleaseMember): Settings | undefined {
  return previousSettings ?? settings;
}

/** The settings that a revision had last, as far as the releases know. */
export function findRecordedSettings(
  state: Pick<ClusterState, "releases">,
  service: Service,
  revision: number,
): Settings | undefined {
  const { namespace, name } = service.spec;
  const deployed = findDeployedRevision(service, revision);
  const isWanted = (each: number | undefined) =>
    each !== undefined && findDeployedRevision(service, each) === deployed;
  for (const release of releasesOf(state, namespace).toReversed()) {
    for (const member of findMembers(release, name)) {
      const wentBack = release.outcome === "rolled_back" && member.exception === undefined;
      if (wentBack && isWanted(member.previous)) return oldSettingsOf(member);
      if (isWanted(member.revision)) return member.settings;
      if (isWanted(member.previous)) return oldSettingsOf(member);
    }
  }
  return undefined;
}

/**
 * Returns an earlier spec with the effect of any `scale`, `stop` or `start` since the service got
 * its settings. Those commands are no releases, and going back must not undo one in an incident.
 */
export function restoreSpec(
  state: Pick<ClusterState, "releases">,
  service: Service,
  settings: Settings,
  template: TaskTemplate,
): ServiceSpec {
  const current = service.spec;
  const given = findRecordedSettings(state, service, service.revision) ?? settings;
  let spec = { ...settings, template };
  const wasScaled = current.mode.kind === "replicated" && !sameValue(current.mode, given.mode);
  if (wasScaled && spec.mode.kind === "replicated") spec = { ...spec, mode: current.mode };
  if (isHalted(current) !== isHalted(given)) spec = withHalt(spec, isHalted(current));
  return spec;
}

/** Returns a spec that publishes no port and has no route. */
export function withoutAddresses({ publicPorts: _public, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, ports: [], ingress: [] };
}

/** Gives a database that stays on its image the ports and routes of other settings. */
export function withAddressesOf(spec: ServiceSpec, settings: Settings | undefined): ServiceSpec {
  if (settings === undefined) return spec;
  const { ports, ingress, publicPorts, keeps9200Private, formerRoutes } = settings;
  return {
    ...withoutAddresses(spec),
    ports,
    ingress,
    ...(publicPorts && { publicPorts }),
    ...(keeps9200Private && { keeps9200Private }),
    ...(formerRoutes && { formerRoutes }),
  };
}
