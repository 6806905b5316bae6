import type { NodeId, ServiceKey } from "../lib/index.ts";

/**
 * The inputs that were read while one service was planned. Planning is deterministic, so it gives
 * the same result until one of them changes.
 */
export class ReadSet {
  /** Each stands for the service's record, its tasks and their statuses. */
  readonly services = new Set<ServiceKey>();
  /** Each stands for the node's `NodeInfo`. */
  readonly nodes = new Set<NodeId>();
  /** Each stands for the node's whole report. */
  readonly reports = new Set<NodeId>();
  /** Inputs without a key. `everything` stands for all that are not tracked one by one. */
  readonly scopes = new Set<"all-nodes" | "storage" | "everything">();
  /** The earliest wall-clock time that was found not to have passed yet. */
  validUntilMs = Number.POSITIVE_INFINITY;
}
