import type { Clock, Logger, NodeId, ReadableCell, TaskId } from "../lib/index.ts";
import type { ClusterState, Observations, Task, TaskStatus } from "../model/state/index.ts";
import type { Probes } from "./health/health.ts";
import type { SocketLook } from "./health/sockets.ts";
import type { Incident } from "./incident.ts";
import type { LimitWatchOptions } from "./limits/limit-watch.ts";
import type { Notes } from "./notes.ts";
import type { Container, ContainerRuntime } from "./runtime/index.ts";

export type AgentOptions = {
  readonly self: NodeId;
  /** Written into the labels of the containers. */
  readonly clusterId: ReadableCell<string> | string;
  readonly state: ReadableCell<ClusterState>;
  /** Resolves once the state as it is now will be known after a restart of this node. */
  readonly saveState: () => Promise<unknown>;
  readonly runtime: ContainerRuntime;
  /** Where more has to be seen to around the start of a container than the runtime does. */
  readonly run?: ContainerRuntime["run"];
  /** Where images come from elsewhere too than the runtime knows. */
  readonly ensureImage?: ContainerRuntime["ensureImage"];
  readonly probes: Probes;
  /** Absent: tasks are taken to listen on the ports that they declare. */
  readonly lookAtSockets?: () => SocketLook;
  readonly counters?: LimitWatchOptions["counters"];
  /** Which hooks have run, and which kills were told. Absent: the next agent does not know. */
  readonly notes?: { readonly hooks: Notes; readonly kills: Notes };
  readonly onIncident?: (incident: Incident) => void;
  /** Tells on which ports the tasks listen whose place one of this node takes. */
  readonly observations?: Pick<ReadableCell<Observations>, "get">;
  /** Until it is true containers are adopted and reported, but nothing is started or stopped. */
  readonly isSettled: ReadableCell<boolean>;
  /** Whether no request can reach the task any more, and those under way have ended. */
  readonly drained: (task: Task) => boolean;
  /** Tells when an answer of `drained` may have changed. */
  readonly drainChanged: Pick<ReadableCell<unknown>, "subscribe">;
  /** Whether another node may run the task by now. */
  readonly fencedOff?: ReadableCell<ReadonlySet<TaskId>>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A running agent. Disposing it leaves the containers running. */
export interface Agent extends AsyncDisposable {
  /** What this node has to say of its tasks. */
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  /** As the engine has listed them last. */
  readonly containers: readonly Container[];
  /** Whether it has seen its containers: until then it knows of none, which says nothing. */
  readonly hasLooked: ReadableCell<boolean>;
  /** Whether the engine has failed the last look. */
  readonly isEngineAway: ReadableCell<boolean>;
  /** Whether the engine has not answered for long: what has ended cannot be started again. */
  readonly isEngineSilent: ReadableCell<boolean>;
}
