// Runs the scheduler's pausable work to its end.

import type { ServiceKey } from "../../src/lib/index.ts";
import type { Steps } from "../../src/scheduler/incremental/planner.ts";
import type { ClockSkewCorrector, Now } from "../../src/scheduler/jobs/clock-skew.ts";
import type { PlanInput } from "../../src/scheduler/plan.ts";

export function runSteps<Result>(steps: Steps<Result>) {
  const planned: ServiceKey[] = [];
  for (let count = 0; ; count += 1) {
    const step = steps.next();
    if (step.done) return { result: step.value, planned, count };
    if (step.value !== undefined) planned.push(step.value);
  }
}

type Cluster = Pick<PlanInput, "state" | "observations">;

/** Shows the cluster to the corrector, and returns it with all corrections applied. */
export function correct(
  corrector: ClockSkewCorrector,
  { state, observations }: Cluster,
  now: Now,
): Cluster {
  runSteps(corrector.observe({ state, observations }, now));
  const { tasks, services, members, statuses } = corrector;
  const reports = applyAll(observations.reports, {
    apply: (_, report) => ({
      ...report,
      tasks: report.tasks.map((each) => statuses.apply(each.taskId, each)),
    }),
  });
  return {
    state: {
      ...state,
      tasks: applyAll(state.tasks, tasks),
      services: applyAll(state.services, services),
    },
    observations: { members: applyAll(observations.members, members), reports },
  };
}

function applyAll<K, V>(map: ReadonlyMap<K, V>, corrections: { apply(key: K, value: V): V }) {
  return new Map(map.entries().map(([key, value]) => [key, corrections.apply(key, value)]));
}
