// The restarts and reruns of a deploy, as the API reports them.

import type { Change } from "../../api/contract/common/changes.ts";
import { type ServiceKey, serviceKey, splitServiceKey } from "../../lib/index.ts";
import { isJobMode, type ServiceSpec } from "../../model/spec/index.ts";
import { clusterVersionOf } from "../../model/state/fsm/cluster-version.ts";
import { type ClusterState, sameValue, serviceKeyOf } from "../../model/state/index.ts";
import { listOwedRuns } from "../../model/state/releases/redeploys.ts";
import { listReruns, type RerunScope } from "../../model/state/reruns.ts";

const rerunMinVersion = 11;

type Redeploys = { readonly restart: readonly ServiceKey[]; readonly rerun: readonly ServiceKey[] };

/** Chooses what a deploy starts although its template is unchanged. */
export function planRedeploys(
  state: ClusterState,
  specs: readonly ServiceSpec[],
  request: { readonly restart?: readonly ServiceKey[]; readonly rerun?: RerunScope | undefined },
): Redeploys {
  const { restart = [], rerun: scope } = request;
  if (scope === undefined || clusterVersionOf(state) < rerunMinVersion)
    return { restart, rerun: [] };
  // Only a new revision ends the pause of a rollout that has failed.
  const { paused = [], rerun = [] } = Object.groupBy(listReruns(state, specs, scope), (key) =>
    state.services.get(key)?.rollout === "paused" ? "paused" : "rerun",
  );
  return { restart: [...restart, ...paused], rerun };
}

/** Adds the restarts and reruns to `diffs`. A rerun without a new revision keeps its action. */
export function describeRedeploys(
  state: ClusterState,
  diffs: readonly Change[],
  specs: readonly ServiceSpec[],
  { restart, rerun }: Redeploys = { restart: [], rerun: [] },
): Change[] {
  const unchanged = new Map(
    specs
      .filter((spec) => !spec.isStopped)
      .map((spec) => [serviceKeyOf(spec), spec] as const)
      .filter(([key, spec]) => sameValue(state.services.get(key)?.spec.template, spec.template)),
  );
  const revised = new Set([...restart, ...listOwedRuns(state, specs)]).intersection(unchanged);
  const isRelease = revised.size > 0 || diffs.some(({ action }) => action !== "none");
  const submitted = diffs.map((change): Change => {
    const key = serviceKey(change.namespace, change.name);
    const spec = unchanged.get(key);
    if (spec === undefined || !(revised.has(key) || rerun.includes(key))) return change;
    const details = [...change.details, restart.includes(key) ? "new containers" : "runs again"];
    const getsRevision = revised.has(key) || (isRelease && isJobMode(spec.mode));
    return { ...change, action: getsRevision ? "update" : change.action, details };
  });
  // A Git source submits only the services that have changed.
  const action = isRelease ? "update" : "none";
  const others = [...new Set(rerun).difference(new Set(specs.map(serviceKeyOf)))].map(
    (key): Change => ({ ...splitServiceKey(key), action, details: ["runs again"] }),
  );
  return [...submitted, ...others];
}
