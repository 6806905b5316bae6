// Keeps the volume protection and route restrictions that an earlier CLI cannot read when it deploys.

import type { Outline } from "../../lib/outline.ts";
import { type FrozenRelease, outlineFor } from "../../model/spec/releases/frozen-releases.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import { withProtectionOf } from "../../model/spec/storage/protection.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { withUndeclaredProtection } from "../../model/state/volumes/recorded-settings.ts";
import { keepRouteOptions } from "./legacy-restrictions.ts";

/** A client cannot send the keys that it does not know, so their absence must not end anything. */
export function keepUnknownProtection(
  state: ClusterState,
  sent: ServiceSpec,
  release: FrozenRelease | undefined,
): ServiceSpec {
  if (!release) return sent;
  const deployed = state.services.get(serviceKeyOf(sent))?.spec;
  const spec = keepRouteOptions(deployed, sent, outlineFor(release, "spec", "ingress", "options"));
  const current = withUndeclaredProtection(state, withProtectionOf(deployed, spec));
  const knowsProtection = release.spec.at("volumes", "replication") !== undefined;
  if (!knowsProtection) return current;
  return keepVolumeSettings(current, spec, outlineFor(release, "spec", "volumes"));
}

/** A newer field lasts as long as the setting that it refines. */
function keepVolumeSettings(
  current: ServiceSpec,
  sent: ServiceSpec,
  outline: Outline,
): ServiceSpec {
  const { volumes: submitted, ...rest } = sent;
  const names = Object.keys({ ...submitted, ...current.volumes }).sort();
  const volumes = names.flatMap((name) => {
    const own = submitted?.[name] ?? {};
    const settings = outline.copyUnknown(current.volumes?.[name] ?? {}, own);
    // `coverage` applies only to a volume without a repository of its own.
    if (own.backup !== undefined && own.coverage === undefined) delete settings.coverage;
    return Object.keys(settings).length === 0 ? [] : [[name, settings] as const];
  });
  return volumes.length === 0 ? rest : { ...rest, volumes: Object.fromEntries(volumes) };
}
