/**
 * Cluster events, derived from committed and observed changes, and the journal that stores them.
 */
export { agreedEvents } from "./agreed-events.ts";
export type { AgreedStep } from "./agreed-step.ts";
export { placedEvent } from "./agreed-task-events.ts";
export {
  type ClusterEvent,
  clusterObject,
  type EventDraft,
  type EventObject,
  identityOf,
  nodeObject,
  objectText,
  serviceObject,
  taskObject,
} from "./event.ts";
export { readEvent } from "./event-codec.ts";
export { defaultJournalLimits, type Gap, type JournalLimits } from "./journal-limits.ts";
export {
  logStatusEvents,
  type MemberBelief,
  MemberWatch,
  quorumEvent,
} from "./observed-cluster-events.ts";
export { aboutTask, taskStatusEvents } from "./observed-task-events.ts";
export { pastOf } from "./past.ts";
export { type PendingReplica, PendingWatch } from "./pending-watch.ts";
export { type EventReason, type EventType, eventReasons } from "./reasons.ts";
export {
  type EventSelection,
  isNamed,
  isSelected,
  isWithin,
  maxSelectedEvents,
  NewestEvents,
} from "./selection.ts";
