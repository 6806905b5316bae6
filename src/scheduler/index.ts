/**
 * The scheduler turns desired and observed state into one `update_tasks` command, and explains why
 * replicas are pending. Planning is pure and stateless; only the leader acts on it.
 */
export {
  createDryRunView,
  findBetterNode,
  predictNodes,
  simulateNewNode,
} from "./explain/alternatives.ts";
export {
  type Explanations,
  findSmallestShortfall,
  type PendingReplica,
  type PlacementRefusal,
  type RefusalCode,
  suggestPlacementRemedy,
} from "./explain/pending.ts";
export {
  awaitsMember,
  awaitsReturn,
  listTasksWorthWaitingFor,
  selectUnfinished,
} from "./explain/shutdown.ts";
export {
  compareOutcome,
  type ServiceOutcome,
  type WhatIfResult,
  type WhatIfScenario,
  whatIf,
  withoutTasksOn,
} from "./explain/what-if.ts";
export {
  explainPending,
  explainService,
  isSchedulable,
  type NodeVerdict,
  type ServiceExplanation,
} from "./explain/why.ts";
export { stopsBeforeMove } from "./fill-slots.ts";
export { filterOrder } from "./placement/filters.ts";
export {
  copyProblem,
  failoverCandidates,
  failoverProblem,
  isDisplacedFromPrimary,
  standbyProblem,
} from "./placement/standby-feasibility.ts";
export type { Plan, PlanInput } from "./plan.ts";
export { mayHaveRun } from "./rollout/rollback-obstacle.ts";
export {
  randomTaskId,
  type SchedulerLoop,
  type SchedulerLoopOptions,
  startSchedulerLoop,
} from "./scheduler-loop.ts";
export { isUpToDate, type SchedulerSettings, type SchedulerView } from "./scheduler-view.ts";
