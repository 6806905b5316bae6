// Writes the protection of storage records into specs that did not come from the user's file.

import type { ServiceSpec, VolumeSettings } from "../../spec/service-spec.ts";
import { withoutInheritedCommands } from "../../spec/storage/inherited-commands.ts";
import { pickProtection, protectionParts } from "../../spec/storage/merge-protection.ts";
import type { Protection } from "../../spec/storage/protection-spec.ts";
import { isNamedAfter } from "../admission/resource.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import { sameValue } from "../same-value.ts";
import { isOneOff, undeclaredProtection } from "./declared-protection.ts";
import { isExternalVolume, namedStorageWithoutClaims } from "./storage-mounts.ts";

/** The storage that a service names, by its key in `spec.volumes`, with the first slot's record. */
export function mountedSources(spec: ServiceSpec): ReadonlyMap<string, string> {
  const mounts = namedStorageWithoutClaims(spec, spec.template, 1);
  return new Map(mounts.map((mount) => [mount.spec?.source ?? "", mount.name]));
}

/** Whether a service's file defines the volume. Only then does a missing key say something. */
export function definesVolume(state: ClusterState, spec: ServiceSpec, name: string): boolean {
  if (isOneOff(spec) || isExternalVolume(spec, name)) return false;
  const owner = state.storage?.get(name)?.namespace;
  // An imported volume has no recorded owner.
  if (owner === undefined) return isNamedAfter({ kind: "volume", name }, spec.namespace);
  return owner === spec.namespace;
}

/** Adds the protection that only the records still have, so that deploying the spec keeps it. */
export function withUndeclaredProtection(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  let result = spec;
  for (const [source, name] of mountedSources(spec)) {
    const kept = undeclaredProtection(state, name);
    if (kept && definesVolume(state, spec, name))
      result = withVolumeProtection(result, source, { ...kept, ...spec.volumes?.[source] });
  }
  return withoutInheritedCommands(result, spec);
}

/**
 * Gives an earlier spec the copies and backups that its volumes have now. They belong to the data,
 * and a shorter retention would delete backups.
 */
export function withPresentProtection(present: ServiceSpec, earlier: ServiceSpec): ServiceSpec {
  const mounted = mountedSources(present);
  let result = earlier;
  for (const source of mountedSources(earlier).keys()) {
    if (mounted.has(source))
      result = withVolumeProtection(result, source, present.volumes?.[source]);
  }
  return result;
}

/** Makes the volume settings fit the mounts that a rollback has restored. */
export function withProtectionAfterRollback(
  state: ClusterState,
  previous: ServiceSpec,
  spec: ServiceSpec,
): ServiceSpec {
  const before = mountedSources(previous);
  const after = mountedSources(spec);
  let result = spec;
  for (const source of before.keys()) {
    if (!after.has(source)) result = withVolumeProtection(result, source, undefined);
  }
  for (const [source, name] of after) {
    const recorded = state.storage?.get(name)?.protection;
    if (recorded && !before.has(source) && definesVolume(state, spec, name))
      result = withVolumeProtection(result, source, recorded);
  }
  return withoutInheritedCommands(result, previous);
}

function withVolumeProtection(
  spec: ServiceSpec,
  source: string,
  protection: Protection | undefined,
): ServiceSpec {
  const { volumes = {}, ...rest } = spec;
  if (sameValue(pickProtection(volumes[source]), pickProtection(protection))) return spec;
  const others = Object.entries(volumes[source] ?? {}).filter(
    ([key]) => !protectionParts.some((part) => part === key),
  );
  const settings: VolumeSettings = { ...Object.fromEntries(others), ...pickProtection(protection) };
  const entries = Object.entries({ ...volumes, [source]: settings })
    .filter(([, value]) => Object.keys(value).length > 0)
    .sort(([a], [b]) => compareText(a, b));
  return entries.length === 0 ? rest : { ...rest, volumes: Object.fromEntries(entries) };
}
