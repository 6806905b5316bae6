import { findClosestMatch } from "../../lib/did-you-mean.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { describeServices } from "../../proxy/discovery/index.ts";

/**
 * Warns of external networks that no other service uses. Networks are created implicitly, so a
 * misspelled name would otherwise go unnoticed.
 */
export function unusedNetworkNotices(specs: readonly ServiceSpec[], state: ClusterState): string[] {
  const external = specs
    .flatMap(({ network }) => network?.attachments ?? [])
    .flatMap(({ isExternal, name, key }) => (isExternal ? (name ?? key) : []));
  if (external.length === 0) return [];
  const submitted = new Set(specs.map(serviceKeyOf));
  const inUse = new Set(
    describeServices(state)
      .filter(({ key, isRemoved }) => !submitted.has(key) && !isRemoved)
      .flatMap(({ networks }) => networks.map(({ name }) => name)),
  );
  return [...new Set(external).difference(inUse)].map((name) => {
    const suggestion = findClosestMatch(name, inUse);
    const hint =
      suggestion === undefined
        ? "Other services must use exactly this name to join it."
        : `Did you mean "${suggestion}"?`;
    return `no other service is on the external network "${name}" yet. ${hint}`;
  });
}
