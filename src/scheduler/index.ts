/**
 * The scheduler turns desired and observed state into one `update_tasks` command, and explains why
 * replicas are pending. Planning is pure and stateless; only the leader acts on it.
 */
export {
  type Explanations,
  leastShort,
  type Pending,
  type Refusal,
  type RefusalCode,
  whatWouldHelp,
} from "./explain/explain.ts";
export {
  compareOutcome,
  type ServiceOutcome,
  type Supposition,
  type WhatIf,
  whatIf,
  withoutLost,
} from "./explain/what-if.ts";
export {
  explainPending,
  explainService,
  type NodeVerdict,
  type ServiceExplanation,
  wouldFindPlace,
} from "./explain/why.ts";
export type { SchedulerSettings } from "./facts.ts";
export type { Plan, PlanInput } from "./plan.ts";
export {
  type SchedulerLoop,
  type SchedulerLoopOptions,
  startSchedulerLoop,
} from "./scheduler-loop.ts";
