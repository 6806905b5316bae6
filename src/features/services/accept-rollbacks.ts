import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  isAlike,
  keyOf,
  sameValue,
  tasksOf,
} from "../../model/state/index.ts";

/**
 * Who deploys what a roll-back has brought back wants it so: the failed update needs nobody any
 * more. Undefined where there is no such service.
 *
 * It is a command of the planner's, since `put_services` of the same spec must change nothing on
 * any release. A roll-back that still replaces tasks is left alone: it must not go back again.
 */
export function acceptanceOfRollbacks(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): Command | undefined {
  const accepted = specs.flatMap((spec) => {
    const key = keyOf(spec);
    const service = state.services.get(key);
    if (service?.rollout !== "rolled_back" || !sameValue(service.spec.template, spec.template))
      return [];
    const isOver = tasksOf(state, key).every(
      (task) => task.desired !== "running" || isAlike(service, task.revision, service.revision),
    );
    return isOver ? [[key, service.version] as const] : [];
  });
  if (accepted.length === 0) return undefined;
  return {
    kind: "update_tasks",
    basedOn: Object.fromEntries(accepted),
    create: [],
    stop: [],
    forget: [],
    rollouts: accepted.map(([service]) => ({ service, state: "normal" })),
  };
}
