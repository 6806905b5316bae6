import { createEvent } from "../../../src/features/events/event.ts";
import {
  type ClusterEvent,
  taskEventFields,
  taskStatusEvents,
} from "../../../src/features/events/index.ts";
import type { EventJournal } from "../../../src/features/events/io/event-journal.ts";
import { serveEvents } from "../../../src/features/events/io/events-protocol.ts";
import { Cell, type NodeId, type TaskId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import {
  type ClusterState,
  encodeReport,
  maxClusterVersion,
  type Task,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import type { PeerNetwork } from "../../../src/transport/index.ts";

const GiB = 2 ** 30;
const maxEvents = 20;

/** A simulated node whose tasks start instantly. It reports and serves events like a daemon. */
export class SimulatedNode {
  readonly id: NodeId;
  readonly name: string;
  #statuses: readonly TaskStatus[] = [];
  #events: readonly ClusterEvent[] = [];
  #reports = 0;
  readonly #head = new Cell(0);
  readonly #isServing: boolean;
  #started = 0;

  constructor(name: string, network: PeerNetwork, { isServing }: { readonly isServing: boolean }) {
    this.id = network.self;
    this.#isServing = isServing;
    this.name = name;
    const journal: Pick<EventJournal, "head" | "observedAfter"> = {
      head: this.#head,
      observedAfter: (sequence) => this.#events.filter((event) => event.sequence > sequence),
    };
    serveEvents({ network, clock: systemClock }, journal as EventJournal);
  }

  /** Sets the running tasks. Returns whether they changed. */
  run(state: ClusterState, tasks: readonly Task[]): boolean {
    const known = new Map(this.#statuses.map((status) => [status.taskId, status]));
    if (tasks.length === known.size && tasks.every(({ id }) => known.has(id))) return false;
    this.#set(
      state,
      tasks.map(({ id }) => known.get(id) ?? this.#start(id)),
    );
    return true;
  }

  /** Restarts a task's container as after an engine restart. Returns its restart count. */
  restart(state: ClusterState, id: TaskId): number {
    const restarts = (this.#statuses.find(({ taskId }) => taskId === id)?.restarts ?? 0) + 1;
    const message = "The container ended with the container engine or the machine (exit code 0).";
    const again = { ...this.#start(id), restarts, interruptions: restarts, exitCode: 0, message };
    this.#set(
      state,
      this.#statuses.map((status) => (status.taskId === id ? again : status)),
    );
    return restarts;
  }

  /** Encodes a report. Its CPU usage differs from that of the previous one. */
  report({ index }: ClusterState): Uint8Array {
    this.#reports += 1;
    return encodeReport({
      nodeId: this.id,
      skeinVersion: "simulated",
      rules: maxClusterVersion,
      runtime: "docker",
      runtimeVersion: "simulated",
      platform: { os: "linux", arch: "amd64" },
      capacity: { cpuMillis: 16_000, memoryBytes: 64 * GiB },
      usage: {
        cpuMillis: 4_000 + (this.#reports % 1_000),
        memoryBytes: 20 * GiB,
        diskBytes: 100 * GiB,
        diskCapacityBytes: 500 * GiB,
      },
      httpPort: 80,
      routesIndex: index,
      appliedIndex: index,
      tasks: this.#statuses,
      eventsHead: this.#head.get(),
    });
  }

  #start(id: TaskId): TaskStatus {
    if (!this.#isServing) return running(id);
    this.#started += 1;
    const address = `172.17.${this.#started >> 8}.${this.#started & 255}`;
    return {
      ...running(id),
      endpoints: [{ target: 80, address, port: 80 }],
      network: { address, tcp: [80], udp: [], hostname: id, hasNames: true },
    };
  }

  #set(state: ClusterState, statuses: readonly TaskStatus[]): void {
    const about = (id: TaskId) => ({ ...taskEventFields(state, id), node: this.name });
    const drafts = taskStatusEvents(this.#statuses, statuses, about, { startedAtMs: 0 });
    const events = drafts.map((draft) => {
      this.#head.set(this.#head.get() + 1);
      const origin = { by: this.id, sequence: this.#head.get(), index: state.index };
      return createEvent(draft, { ...origin, timeMs: Date.now() });
    });
    this.#events = [...this.#events, ...events].slice(-maxEvents);
    this.#statuses = statuses;
  }
}

function running(taskId: TaskId): TaskStatus {
  return {
    taskId,
    phase: "running",
    health: "none",
    restarts: 0,
    containerId: taskId.padEnd(64, "0"),
    endpoints: [],
    hostPorts: [],
    message: "",
    sinceMs: Date.now(),
  };
}
