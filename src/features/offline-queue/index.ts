/**
 * The offline queue stores changes on the node that accepted them while there is no quorum, and
 * commits each at most once when quorum returns.
 */
export {
  affectedNamespaces,
  affectedServices,
  decodeQueue,
  emptyQueue,
  isQueueableCommand,
  type QueueableCommand,
  type QueuedChange,
  type StoredQueue,
} from "./intent.ts";
export { type ChangeOutcome, ChangeSubmitter, type ChangeSubmitterOptions } from "./intent-desk.ts";
export { ChangeQueue, ChangeQueueError, maxQueuedChanges } from "./intent-queue.ts";
