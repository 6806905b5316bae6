import type { NodeId, TaskId } from "../../lib/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { Service } from "../../model/state/index.ts";

/** A request to choose a node for one task. */
export type PlacementRequest = {
  readonly service: Service;
  readonly template: TaskTemplate;
  readonly slot: number;
  /** The number of the service's tasks that stay on each node. */
  readonly siblings: ReadonlyMap<NodeId, number>;
  /** This replica's recent failures per node. */
  readonly failures: ReadonlyMap<NodeId, number>;
  /** The only candidate, for a task of a global service. */
  readonly only: NodeId | undefined;
  /** The predecessor's node, which has the image and possibly the only copy of its data. */
  readonly preferredNode?: NodeId | undefined;
  /** Tasks that will have exited by then: their host ports and affinity rules do not count. */
  readonly leaving: ReadonlySet<TaskId>;
};
