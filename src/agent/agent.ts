// The interface and options of the agent, which reconciles one node's containers.

import type { Clock, Logger, NodeId, ReadableCell, TaskId } from "../lib/index.ts";
import type { ClusterState, Observations, Task, TaskStatus } from "../model/state/index.ts";
import type { Probes } from "./health/health.ts";
import type { SocketScanner } from "./health/sockets.ts";
import type { TaskIncident } from "./incident.ts";
import type { LimitMonitorOptions } from "./limits/limit-monitor.ts";
import type { RunCounters } from "./run-counters.ts";
import type { Container, ContainerRuntime } from "./runtime/index.ts";
import type { SuspendedRuns, TaskMode } from "./shutdown.ts";

export type AgentOptions = {
  readonly self: NodeId;
  /** Stored in a label on every container. */
  readonly clusterId: ReadableCell<string> | string;
  readonly state: ReadableCell<ClusterState>;
  /** Resolves once the current cluster state is persisted on this node. */
  readonly saveState: () => Promise<unknown>;
  readonly runtime: ContainerRuntime;
  /** Overrides `runtime.run`, for example to run prestart hooks. */
  readonly run?: ContainerRuntime["run"];
  /** Overrides `runtime.ensureImage` to add other image sources. */
  readonly ensureImage?: ContainerRuntime["ensureImage"];
  /** Returns what an exited container of a pod has written to its termination log. */
  readonly readTerminationLog?: (container: Container) => Promise<string>;
  readonly probes: Probes;
  /** If absent, tasks are assumed to listen on their declared ports. */
  readonly createSocketScanner?: () => SocketScanner;
  readonly counters?: LimitMonitorOptions["counters"];
  /** Records completed hooks and reported OOM kills. If absent, a daemon restart forgets them. */
  readonly runCounters?: { readonly hooks: RunCounters; readonly kills: RunCounters };
  readonly onIncident?: (incident: TaskIncident) => void;
  /** Provides the listening ports of replaced tasks, and the status of related services. */
  readonly observations?: ReadableCell<Observations>;
  /** While false, containers are adopted and reported, but none is started or stopped. */
  readonly isSettled: ReadableCell<boolean>;
  /** Whether the task receives no new requests and its in-flight requests have finished. */
  readonly drained: (task: Task) => boolean;
  /** Notifies when the result of `drained` may have changed. */
  readonly drainChanged: Pick<ReadableCell<unknown>, "subscribe">;
  /** Tasks that must not run here, because another node may be running them. */
  readonly fencedOff?: ReadableCell<ReadonlySet<TaskId>>;
  /** Changes while the host shuts down. */
  readonly taskMode?: ReadableCell<TaskMode>;
  readonly suspendedRuns?: SuspendedRuns;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A running agent. Disposing it leaves the containers running. */
export interface Agent extends AsyncDisposable {
  /** The statuses of this node's tasks. */
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  /** The latest container listing. */
  readonly containers: readonly Container[];
  /** Whether the first listing has completed. Until then, empty statuses are meaningless. */
  readonly hasListed: ReadableCell<boolean>;
  /** Whether tasks are suspended, and the last container has exited. */
  readonly isSuspended: boolean;
  /** Whether the latest listing failed. */
  readonly isEngineUnreachable: ReadableCell<boolean>;
  /** Whether listings have been failing for a long time. Exited containers cannot be restarted. */
  readonly isEngineDown: ReadableCell<boolean>;
}
