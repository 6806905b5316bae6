// The restarts and reruns of a deploy, as the API reports them.

import type { Change } from "../../api/contract/common/changes.ts";
import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, sameValue, serviceKeyOf } from "../../model/state/index.ts";
import { listOwedRuns } from "../../model/state/releases/redeploys.ts";

/** Adds to `diffs` the services that get a new revision although their templates stay. */
export function describeRedeploys(
  state: ClusterState,
  diffs: readonly Change[],
  {
    specs,
    restart,
  }: { readonly specs: readonly ServiceSpec[]; readonly restart: readonly ServiceKey[] },
): Change[] {
  const restarted = new Set(restart);
  const requested = restarted.union(new Set(listOwedRuns(state, specs)));
  const redeployed = new Set(
    specs
      .filter((spec) => requested.has(serviceKeyOf(spec)) && !spec.isStopped)
      .filter((spec) =>
        sameValue(state.services.get(serviceKeyOf(spec))?.spec.template, spec.template),
      )
      .map(serviceKeyOf),
  );
  return diffs.map((change) => {
    const key = serviceKey(change.namespace, change.name);
    if (!redeployed.has(key)) return change;
    const detail = restarted.has(key) ? "new containers" : "runs again";
    return { ...change, action: "update", details: [...change.details, detail] };
  });
}
