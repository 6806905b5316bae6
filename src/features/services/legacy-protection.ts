// Hides the protection settings that an earlier CLI cannot read, and keeps them when it deploys.

import type { LegacyRelease } from "../../api/contract/http.ts";
import type { ServiceSpec, VolumeSettings } from "../../model/spec/service-spec.ts";
import { withProtectionOf } from "../../model/spec/storage/protection.ts";
import type { Protection } from "../../model/spec/storage/protection-spec.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { withUndeclaredProtection } from "../../model/state/volumes/recorded-settings.ts";
import { withRestrictionsOf } from "./legacy-restrictions.ts";

/** Leaves out what was added after release 0.3. */
export function withoutNewerProtection(spec: ServiceSpec): ServiceSpec {
  if (spec.volumes === undefined) return spec;
  const volumes = structuredClone(spec.volumes) as Record<string, Protection>;
  for (const settings of Object.values(volumes)) {
    delete settings.coverage;
    delete settings.replication?.sizeBytes;
    delete settings.backup?.thinning;
  }
  return { ...spec, volumes };
}

/** A client cannot send the keys that it does not know, so their absence must not end anything. */
export function keepUnknownProtection(
  state: ClusterState,
  sent: ServiceSpec,
  release: LegacyRelease | undefined,
): ServiceSpec {
  if (!release) return sent;
  const deployed = state.services.get(serviceKeyOf(sent))?.spec;
  const spec = withRestrictionsOf(deployed, sent);
  const current = withUndeclaredProtection(state, withProtectionOf(deployed, spec));
  if (release !== "0.3") return current;
  const { volumes: submitted, ...rest } = spec;
  const volumes = Object.keys({ ...submitted, ...current.volumes })
    .sort()
    .map(
      (name) => [name, keepNewer(submitted?.[name] ?? {}, current.volumes?.[name] ?? {})] as const,
    )
    .filter(([, settings]) => Object.keys(settings).length > 0);
  return volumes.length === 0 ? rest : { ...rest, volumes: Object.fromEntries(volumes) };
}

/** Each lasts as long as the setting that it refines. */
function keepNewer(submitted: VolumeSettings, current: VolumeSettings): VolumeSettings {
  const { replication, backup } = submitted;
  const { coverage } = current;
  const sizeBytes = current.replication?.sizeBytes;
  const thinning = current.backup?.thinning;
  return {
    ...submitted,
    ...(replication && sizeBytes && { replication: { ...replication, sizeBytes } }),
    ...(backup && thinning && { backup: { ...backup, thinning } }),
    ...(!backup && coverage && { coverage }),
  };
}
