import { ApiError } from "../../api/contract/problem.ts";
import type { ClusterFacts } from "../../api/views/views-of-state.ts";
import {
  needsNames,
  type ServiceSpec,
  withoutNames,
  withoutStorageHints,
} from "../../model/spec/index.ts";
import { namesRules, rulesOf, upgradeNeeded, upgradeRemedy } from "../../model/state/index.ts";

/**
 * Adapts service specs to the current cluster version. Service discovery settings are dropped with
 * a notice, so an unfinished upgrade does not block a deploy for a feature that is not active yet.
 * @throws ApiError if any other setting needs a newer version, even in a dry run.
 */
export function adaptToClusterVersion(
  submitted: readonly ServiceSpec[],
  facts: Pick<ClusterFacts, "state" | "observations">,
): { readonly specs: readonly ServiceSpec[]; readonly notices: readonly string[] } {
  if (rulesOf(facts.state) >= namesRules) return { specs: submitted, notices: [] };
  const specs = (withoutNames(submitted) ?? submitted).map(withoutStorageHints);
  const refusal = upgradeNeeded({ kind: "put_services", specs, nowMs: 0 }, facts);
  if (refusal !== undefined) throw new ApiError("conflict", refusal);
  if (!submitted.some(needsNames)) return { specs, notices: [] };
  const notice =
    "Networks and service discovery are ignored until you deploy again after the cluster upgrade.";
  return { specs, notices: [`${notice} ${upgradeRemedy(namesRules, facts)}`] };
}
