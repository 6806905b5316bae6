import { desiredReplicas, findUnmetConstraint, type Service } from "../model/state/index.ts";
import type { SchedulerView } from "./scheduler-view.ts";

/** The nodes that a service may run on, whether or not they are currently alive. */
export function eligibleNodes(
  view: SchedulerView,
  { spec }: Service,
): SchedulerView["nodesInOrder"] {
  return view.nodesInOrder.filter(
    (each) => each.node.eligibility === "active" && findUnmetConstraint(spec, each) === undefined,
  );
}

/** The number of tasks that a service should have. Ratios and percentages are based on it. */
export function desiredTaskCount(
  view: SchedulerView,
  service: Service,
  { isAliveOnly = false } = {},
): number {
  if (service.spec.mode.kind === "replicated") return desiredReplicas(service);
  return eligibleNodes(view, service).filter(({ status }) => !isAliveOnly || status === "alive")
    .length;
}
