// The restarts and reruns of a deploy, as the API reports them.

import type { Change } from "../../api/contract/common/changes.ts";
import { commit } from "../../api/server/commit.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { type ClusterState, sameValue, serviceKeyOf } from "../../model/state/index.ts";
import { listOwedRuns } from "../../model/state/releases/redeploys.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";

type Redeploy = { readonly service: ServiceKey; readonly isRestart: boolean };

/** Adds to `diffs` the services that get a new revision although their templates stay. */
export function describeRedeploys(
  state: ClusterState,
  diffs: readonly Change[],
  {
    specs,
    restart,
  }: { readonly specs: readonly ServiceSpec[]; readonly restart: readonly ServiceKey[] },
): { readonly changes: Change[]; readonly redeploys: readonly Redeploy[] } {
  const restarted = new Set(restart);
  const requested = restarted.union(new Set(listOwedRuns(state, specs)));
  // Each hook depends on those before it, and a service on all of them, so this is their start order.
  const redeploys = specs
    .filter((spec) => requested.has(serviceKeyOf(spec)) && !spec.isStopped)
    .filter((spec) =>
      sameValue(state.services.get(serviceKeyOf(spec))?.spec.template, spec.template),
    )
    .toSorted((a, b) => (a.dependsOn?.length ?? 0) - (b.dependsOn?.length ?? 0))
    .map((spec) => ({ service: serviceKeyOf(spec), isRestart: restarted.has(serviceKeyOf(spec)) }));
  const byService = new Map(redeploys.map((each) => [each.service, each]));
  const changes = diffs.map((change): Change => {
    const redeploy = byService.get(serviceKey(change.namespace, change.name));
    if (redeploy === undefined) return change;
    const detail = redeploy.isRestart ? "new containers" : "runs again";
    return { ...change, action: "update", details: [...change.details, detail] };
  });
  return { changes, redeploys };
}

/**
 * Until every node is upgraded, an entry cannot hold restarts and reruns, so they follow the deploy
 * at `index`. Returns the index of the last entry.
 */
export async function redeploySeparately(
  { submit, clock, facts }: FactsSource & Pick<NodeContext, "submit" | "clock">,
  redeploys: readonly Redeploy[],
  index: number,
  request: CallerContext,
): Promise<number> {
  let lastIndex = index;
  for (const { service, isRestart } of redeploys) {
    // The deploy has run the hooks of its updated services again.
    if (facts().state.services.get(service)?.revisions?.at(-1)?.index === index) continue;
    const common = { service, nowMs: clock.now() };
    const command = isRestart
      ? ({ kind: "steer_service", action: "restart", ...common } as const)
      : ({ kind: "trigger_job", ...common } as const);
    lastIndex = await commit(submit, command, request);
  }
  return lastIndex;
}
