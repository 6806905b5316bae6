/**
 * Decides what runs where: agreed and observed facts become one `update_tasks` command.
 * Pure and without memory; only the leader acts on it. Also says why a replica is pending.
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
