// Keeps a backup command that a deploy token may have set out of a service with access to its host.

import { findPrivilegedSettings } from "../confinement.ts";
import type { ServiceSpec, VolumeSettings } from "../service-spec.ts";
import type { BackupCommand, Protection } from "./protection-spec.ts";

export function commandIn(protection: Protection | undefined): BackupCommand | undefined {
  return protection?.coverage?.before ?? protection?.backup?.before;
}

export function withoutCommand<Settings extends Protection>(settings: Settings): Settings {
  const result = structuredClone(settings);
  delete result.backup?.before;
  delete result.coverage?.before;
  if (Object.keys(result.coverage ?? {}).length === 0) delete result.coverage;
  return result;
}

/**
 * For a spec whose volume settings were not submitted with its template, as in a rollback or a
 * promotion. If the template has privileges, only the commands of a privileged `origin` stay,
 * since only an admin can have set those.
 */
export function withoutInheritedCommands(
  spec: ServiceSpec,
  origin: ServiceSpec | undefined,
): ServiceSpec {
  const { volumes = {}, ...rest } = spec;
  if (!Object.values(volumes).some(commandIn) || !isPrivileged(spec)) return spec;
  const fromAdmin = origin && isPrivileged(origin) ? origin.volumes : undefined;
  const isInherited = (source: string) => {
    const command = commandIn(volumes[source]);
    return command !== undefined && command !== commandIn(fromAdmin?.[source]);
  };
  if (!Object.keys(volumes).some(isInherited)) return spec;
  const entries = Object.entries(volumes).flatMap(([source, settings]) => {
    const kept: VolumeSettings = isInherited(source) ? withoutCommand(settings) : settings;
    return Object.keys(kept).length === 0 ? [] : [[source, kept] as const];
  });
  return entries.length === 0 ? rest : { ...rest, volumes: Object.fromEntries(entries) };
}

function isPrivileged(spec: ServiceSpec): boolean {
  return findPrivilegedSettings(spec).length > 0;
}
