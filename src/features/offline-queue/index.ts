/**
 * The offline queue stores changes on the node that accepted them while there is no quorum, and
 * commits each at most once when quorum returns.
 */

export { ChangeQueue, ChangeQueueError, maxQueuedChanges } from "./change-queue.ts";
export { type ChangeOutcome, ChangeSubmitter } from "./change-submitter.ts";
export {
  affectedNamespaces,
  affectedServices,
  decodeQueue,
  emptyQueue,
  isQueueableCommand,
  type QueueableCommand,
  type QueuedChange,
  type StoredQueue,
} from "./queued-change.ts";
