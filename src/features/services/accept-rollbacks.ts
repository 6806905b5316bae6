import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  areRevisionsEquivalent,
  type ClusterState,
  type Command,
  sameValue,
  serviceKeyOf,
  tasksOf,
} from "../../model/state/index.ts";

/**
 * Builds the command that clears the `rolled_back` state of services that are deployed again with
 * the rolled-back spec, or returns undefined if there are none.
 *
 * It is a scheduler command, because `put_services` with an unchanged spec must be a no-op in every
 * release. A rollback that is still replacing tasks is skipped, so that it cannot be rolled back
 * itself.
 */
export function buildAcceptRollbacksCommand(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): Command | undefined {
  const accepted = specs.flatMap((spec) => {
    const key = serviceKeyOf(spec);
    const service = state.services.get(key);
    if (service?.rollout !== "rolled_back" || !sameValue(service.spec.template, spec.template))
      return [];
    const isComplete = tasksOf(state, key).every(
      (task) =>
        task.desired !== "running" ||
        areRevisionsEquivalent(service, task.revision, service.revision),
    );
    return isComplete ? [[key, service.version] as const] : [];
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
