import { ApiError } from "../../api/contract/problem.ts";
import type { Facts } from "../../api/views/views-of-state.ts";
import {
  needsNames,
  type ServiceSpec,
  withoutNames,
  withoutStorageHints,
} from "../../model/spec/index.ts";
import { namesRules, rulesOf, upgradeNeeded, upgradeRemedy } from "../../model/state/index.ts";

/**
 * The services as the rules in force can hold them. An upgrade that is under way holds up no
 * deployment for the sake of names, which nobody has before it is over.
 * @throws ApiError where more than names has to wait, also for who only asks what would be.
 */
export function fittedToRules(
  wanted: readonly ServiceSpec[],
  facts: Pick<Facts, "state" | "observations">,
): { readonly specs: readonly ServiceSpec[]; readonly notices: readonly string[] } {
  if (rulesOf(facts.state) >= namesRules) return { specs: wanted, notices: [] };
  const specs = (withoutNames(wanted) ?? wanted).map(withoutStorageHints);
  const refusal = upgradeNeeded({ kind: "put_services", specs, nowMs: 0 }, facts);
  if (refusal !== undefined) throw new ApiError("conflict", refusal);
  if (!wanted.some(needsNames)) return { specs, notices: [] };
  const what = "Networks and names are left out until this is submitted to an upgraded cluster.";
  return { specs, notices: [`${what} ${upgradeRemedy(namesRules, facts)}`] };
}
