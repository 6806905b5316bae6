import { ApiError } from "../../api/contract/problem.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import { needsDiscovery, type ServiceSpec, withoutDiscovery } from "../../model/spec/index.ts";
import { withoutStorageHints } from "../../model/spec/legacy-spec.ts";
import {
  checkVersionGates,
  clusterVersionOf,
  discoveryMinVersion,
  upgradeRemedy,
} from "../../model/state/index.ts";

/**
 * Adapts service specs to the current cluster version. Service discovery settings are dropped with
 * a notice, so an unfinished upgrade does not block a deploy for a feature that is not active yet.
 * @throws ApiError if any other setting needs a newer version, even in a dry run.
 */
export function adaptToClusterVersion(
  submitted: readonly ServiceSpec[],
  facts: Pick<ClusterFacts, "state" | "observations">,
): { readonly specs: readonly ServiceSpec[]; readonly notices: readonly string[] } {
  if (clusterVersionOf(facts.state) >= discoveryMinVersion)
    return { specs: submitted, notices: [] };
  const specs = (withoutDiscovery(submitted) ?? submitted).map(withoutStorageHints);
  const refusal = checkVersionGates({ kind: "put_services", specs, nowMs: 0 }, facts);
  if (refusal !== undefined) throw new ApiError("conflict", refusal);
  if (!submitted.some(needsDiscovery)) return { specs, notices: [] };
  const notice =
    "Networks and service discovery are ignored until you deploy again after the cluster upgrade.";
  return { specs, notices: [`${notice} ${upgradeRemedy(discoveryMinVersion, facts)}`] };
}
