// Tracks which copies of a service's storage its `pre_start` steps have prepared.
// See docs/design/scheduling.md#migrations.

import { serviceKey } from "../../lib/index.ts";
import { awaitedJobsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { isHookOf, oneOffOrigin, preparesCopies } from "../../model/spec/one-off.ts";
import { isHalted } from "../../model/spec/service-queries.ts";
import { type Service, serviceKeyOf, type Task } from "../../model/state/index.ts";
import { isRolledBack, isWithheld } from "../../model/state/migrations.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import type { PlacementRequest } from "./placement-request.ts";

/** The storage of one node for a global service, and otherwise that of one slot. */
type Copy = Pick<PlacementRequest, "slot" | "only">;

export function isAt(task: Task, { slot, only }: Copy): boolean {
  return only === undefined ? task.slot === slot : task.nodeId === only;
}

/** For each copy, the last task with which the step's current revision has succeeded there. */
export function listPreparations(view: SchedulerView, step: Service): readonly Task[] {
  if (!preparesCopies(step.spec)) return [];
  const isGlobal = step.spec.mode.kind === "global-job";
  const succeeded = view
    .committedTasks(serviceKeyOf(step.spec))
    .filter(({ desired, revision }) => desired === "running" && revision === step.revision)
    .filter(({ result }) => result?.outcome === "succeeded")
    .sort((a, b) => (a.run ?? 0) - (b.run ?? 0));
  return [...new Map(succeeded.map((task) => [isGlobal ? task.nodeId : task.slot, task])).values()];
}

/** Whether a step has succeeded elsewhere, and still has to run on this copy. */
function hasLeftOut(view: SchedulerView, step: Service, copy: Copy): boolean {
  const { mode } = step.spec;
  // `skein scale` has added this replica, or the service has changed its mode.
  if (mode.kind === "replicated-job" && copy.slot > mode.completions) return false;
  if ((mode.kind === "global-job") !== (copy.only !== undefined)) return false;
  // A step that a rollback or a restore has left as finished must not run by itself.
  const preparations = isWithheld(step) ? [] : listPreparations(view, step);
  return preparations.length > 0 && !preparations.some((task) => isAt(task, copy));
}

/** The steps of a service, in the order in which they run. */
function listSteps(view: SchedulerView, spec: ServiceSpec): readonly Service[] {
  return awaitedJobsOf(spec)
    .flatMap((name) => view.service(serviceKey(spec.namespace, name)) ?? [])
    .filter((job) => isHookOf(job.spec, spec));
}

function findOrigin(view: SchedulerView, { spec }: Service): Service | undefined {
  return view.service(serviceKey(spec.namespace, oneOffOrigin(spec) ?? ""));
}

/** The copies on which the earlier steps have run. */
export function listCopiesInTurn<Each extends Copy>(
  view: SchedulerView,
  step: Service,
  copies: readonly Each[],
): readonly Each[] {
  const service = findOrigin(view, step);
  const steps = service === undefined ? [] : listSteps(view, service.spec);
  const position = steps.findIndex(({ spec }) => spec.name === step.spec.name);
  const earlier = steps.slice(0, Math.max(0, position));
  return copies.filter((copy) => !earlier.some((each) => hasLeftOut(view, each, copy)));
}

/** The copies on which a step has to run next, after its deploy. */
export function listLeftOutCopies<Each extends Copy>(
  view: SchedulerView,
  step: Service,
  copies: readonly Each[],
): readonly Each[] {
  const service = findOrigin(view, step);
  // The step of a service that was rolled back alone belongs to the newer version.
  if (service === undefined || isHalted(service.spec) || isRolledBack(service)) return [];
  return listCopiesInTurn(view, step, copies).filter((copy) => hasLeftOut(view, step, copy));
}

/** Why a replica of the newest revision may not start on its storage yet, if it may not. */
export function awaitPreparation(view: SchedulerView, request: PlacementRequest) {
  const service = view.service(serviceKeyOf(request.service.spec));
  if (service?.spec.template !== request.template) return undefined;
  const step = listSteps(view, service.spec).find((each) => hasLeftOut(view, each, request));
  if (step === undefined || isRolledBack(service)) return undefined;
  const message = `${step.spec.name} has not prepared its storage`;
  const last = step.runs?.at(-1);
  if (last?.state === "failed" || last?.isOutdated)
    return { message: `${message}, and needs to be run: skein job run ${serviceKeyOf(step.spec)}` };
  return { message: `${message} yet`, wait: "preparing_storage" as const };
}
