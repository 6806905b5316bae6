import type { NodeId, TaskId } from "../../lib/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { Service } from "../../model/state/index.ts";

/** One more task that needs a node. */
export type PlacementRequest = {
  readonly service: Service;
  readonly template: TaskTemplate;
  readonly slot: number;
  /** How many tasks of the service each node has that will stay. */
  readonly siblings: ReadonlyMap<NodeId, number>;
  /** How often this replica failed on each node lately. */
  readonly failures: ReadonlyMap<NodeId, number>;
  /** The only node in question: a task of a global service. */
  readonly only: NodeId | undefined;
  /** Where its predecessor made room for it: the image is there, and data that lies nowhere else. */
  readonly home?: NodeId | undefined;
  /** Tasks whose host ports will be free by then. */
  readonly leaving: ReadonlySet<TaskId>;
};
