/**
 * Cluster events, derived from committed and observed changes, and the journal that stores them.
 */
export { deriveCommittedEvents } from "./committed-events.ts";
export { reconstructPlacedEvent } from "./committed-task-events.ts";
export {
  type ClusterEvent,
  clusterObject,
  type EventDraft,
  type EventObject,
  eventIdOf,
  formatEventObject,
  nodeObject,
  serviceObject,
  taskObject,
} from "./event.ts";
export { parseEvent } from "./event-codec.ts";
export { defaultJournalLimits, type JournalGap, type JournalLimits } from "./journal-limits.ts";
export {
  MemberWatch,
  type ObservedMember,
  quorumEvent,
  raftStatusEvents,
} from "./observed-cluster-events.ts";
export { taskEventFields, taskStatusEvents } from "./observed-task-events.ts";
export { reconstructPastState } from "./past-state.ts";
export { PendingWatch } from "./pending-watch.ts";
export { eventReasons } from "./reasons.ts";
export {
  type EventSelection,
  isInNamespaces,
  matchesEventSelection,
  matchesObjectName,
  maxSelectedEvents,
  NewestEvents,
} from "./selection.ts";
export type { StateTransition } from "./state-transition.ts";
