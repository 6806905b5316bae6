// Finds the settings of a service that an earlier release does not support.

import { containersOf } from "./pod.ts";
import { type FrozenRelease, releasesSince } from "./releases/frozen-releases.ts";
import { findPartName, nameSetting } from "./releases/setting-names.ts";
import type { ServiceSpec } from "./service-spec.ts";
import { hasProtectedVolume } from "./storage/protection.ts";
import { hasSwarmTemplate } from "./templates/swarm-templates.ts";

/** Names the first setting that a release does not support, as the subject of a sentence. */
export function findNewerSetting(
  specs: readonly ServiceSpec[],
  release: FrozenRelease,
): string | undefined {
  // Newest first: an older release may lack the whole section, which has a less precise name.
  for (const later of releasesSince(release).toReversed()) {
    for (const spec of specs) {
      const [part] = later.spec.compare(spec).unknown;
      if (part !== undefined) return findPartName(part) ?? nameSetting(spec.name, part);
    }
  }
  return release.name === "0.1" ? findMisinterpretedSetting(specs) : undefined;
}

/** Names the first setting that 0.1 accepts, but whose value it would pass to the engine as it is. */
export function findMisinterpretedSetting(specs: readonly ServiceSpec[]): string | undefined {
  for (const spec of specs) {
    const field = findMisinterpretedField(spec);
    if (field !== undefined) return nameSetting(spec.name, { path: [field] });
  }
  return undefined;
}

function findMisinterpretedField(spec: ServiceSpec): string | undefined {
  for (const { template } of containersOf(spec.template)) {
    if (hasSwarmTemplate(template.hostname ?? "")) return "hostname";
    const volumes = template.mounts.filter(({ kind }) => kind === "volume");
    if (volumes.some(({ source = "" }) => hasSwarmTemplate(source))) return "volumes";
    const shared = (["pid", "ipc"] as const).find((key) =>
      template.engine?.[key]?.startsWith("service:"),
    );
    if (shared !== undefined) return shared;
  }
  return undefined;
}

/**
 * Drops the fields that 0.1 accepted in a manifest but did not store, so that they require no
 * upgrade.
 */
export function withoutStorageHints(spec: ServiceSpec): ServiceSpec {
  const { volumes = {}, requiredPaths: _paths, ...plain } = spec;
  const isExported = Object.values(volumes).some((options) => options.export !== undefined);
  return isExported || hasProtectedVolume(spec) ? spec : plain;
}
