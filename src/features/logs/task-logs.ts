// Streams task logs between nodes, and resumes them after a container restart or a lost connection.

import type { LogEntry } from "../../api/contract/index.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import {
  type Abortable,
  backoffMs,
  messageOf,
  type NodeId,
  splitServiceKey,
  Wakeup,
} from "../../lib/index.ts";
import {
  type ClusterState,
  nodeName,
  sameValue,
  statusOf,
  type TaskStatus,
} from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { type CallContext, type StreamClient, serveStream } from "../../transport/index.ts";
import { type LocalLogDeps, readLocalLog } from "./local-logs.ts";
import type { TaskLogOptions } from "./log-handlers.ts";
import {
  type LogFrame,
  type LogRequest,
  logsProtocol,
  searchProtocolIdsOf06,
} from "./log-protocols.ts";
import { isLineSearch, type LogBatches, lineSearchSchema } from "./log-search.ts";
import { mergeStreams } from "./merge-streams.ts";
import type { SavedLogListing } from "./saved/find-saved-logs.ts";
import type { LoggedTask } from "./saved/log-origin.ts";
import {
  isRetired,
  listCurrentTasks,
  listPrunedTasks,
  selectPreviousTasks,
  type TaskFilter,
} from "./select-tasks.ts";
import { TaskContainers } from "./task-containers.ts";

/** The node responded, but could not read the log. */
class UnreadableLogError extends Error {}

type TaskLogsOptions = Omit<LocalLogDeps, "containers"> &
  Pick<NodeContext, "self" | "network" | "clock" | "logger">;

type TaskLocation = Pick<LoggedTask, "id" | "nodeId">;

/** The exponential backoff for reopening a stream. */
const reopenMinMs = 250;
const reopenMaxMs = 2_000;
/** After so many reads without a new line, the next waits for a change of the task, within a limit. */
const maxEmptyReads = 3;
const unchangedReopenMs = 60_000;

/** Reads the logs of tasks on any node. */
export class TaskLogs {
  readonly #options: TaskLogsOptions & LocalLogDeps;
  readonly #callRead: StreamClient<LogRequest, LogFrame>;

  constructor(options: TaskLogsOptions) {
    this.#options = { ...options, containers: new TaskContainers(options.runtime) };
    this.#callRead = serveStream(options, logsProtocol, this.#serve.bind(this));
    for (const id of searchProtocolIdsOf06)
      serveStream(options, { ...logsProtocol, id }, this.#serve.bind(this));
  }

  /**
   * Yields the lines of the selected tasks that only `saved` knows, oldest task first. Then merges
   * those of the others in arrival order. With `follow`, new tasks are included.
   */
  async *read(
    isSelected: TaskFilter,
    options: TaskLogOptions,
    saved: SavedLogListing = { logs: [], unreachable: [] },
  ): AsyncIterable<LogEntry> {
    const { state, observations } = this.#options;
    const initial = state.get();
    const current = listCurrentTasks(initial, isSelected);
    const pruned = listPrunedTasks(initial, saved.logs).filter(isSelected);
    yield* saved.unreachable.map((node) => this.#describeUnlisted(node));
    if (options.previous) {
      const selected = selectPreviousTasks(initial, observations.get(), [...pruned, ...current]);
      yield* this.#readRetired(selected.retired, { ...options, previous: false });
      yield* this.#merge(() => selected.current, initial, options);
      return;
    }
    yield* this.#readRetired(pruned, options);
    const prunedIds = new Set(pruned.map(({ id }) => id));
    const isKnown = ({ id }: LoggedTask) => initial.tasks.has(id) || prunedIds.has(id);
    const listAdded = () =>
      listCurrentTasks(state.get(), (task) => isSelected(task) && !isKnown(task));
    // `current` is kept, since a task may have left the state while the others were read.
    yield* this.#merge(() => [...current, ...listAdded()], initial, options);
  }

  /** Reads one task at a time, since there can be thousands. */
  async *#readRetired(
    tasks: readonly LoggedTask[],
    options: TaskLogOptions,
  ): AsyncIterable<LogEntry> {
    const unreachable = new Set<NodeId>();
    for (const task of tasks.toSorted((a, b) => a.createdAtMs - b.createdAtMs)) {
      if (options.signal.aborted) return;
      if (unreachable.has(task.nodeId)) continue;
      for await (const entries of this.#readTask(task, { ...options, follow: false })) {
        for (const entry of entries) {
          if (entry.stream === "missing" && entry.reason === undefined)
            unreachable.add(task.nodeId);
          yield entry;
        }
      }
    }
  }

  #merge(
    listTasks: () => readonly LoggedTask[],
    initial: ClusterState,
    options: TaskLogOptions,
  ): AsyncIterable<LogEntry> {
    const { state } = this.#options;
    // The runs of a job share task names, so they are read one after another.
    const sourceOf = ({ id, service, slot, run }: LoggedTask) =>
      options.follow || run === undefined ? id : `${service}.${slot}`;
    // The merge asks for its sources after every batch of lines.
    const sourcesByTasks = new WeakMap<object, ReadonlyMap<string, readonly LoggedTask[]>>();
    return mergeStreams<readonly LoggedTask[], LogEntry>({
      sources: () =>
        sourcesByTasks.getOrInsertComputed(state.get().tasks, () =>
          Map.groupBy(listTasks(), sourceOf),
        ),
      changed: options.follow ? state : undefined,
      open: (tasks) => this.#readSequentially(tasks, initial.tasks, options),
      signal: options.signal,
    });
  }

  async *#readSequentially(
    tasks: readonly LoggedTask[],
    known: ClusterState["tasks"],
    options: TaskLogOptions,
  ): AsyncIterable<readonly LogEntry[]> {
    for (const task of tasks.toSorted((a, b) => a.createdAtMs - b.createdAtMs)) {
      // `tail` does not apply to a task that was created after the request.
      yield* this.#readTask(task, known.has(task.id) ? options : { ...options, tail: undefined });
    }
  }

  #describeUnlisted(node: NodeId): LogEntry {
    const { state, clock } = this.#options;
    return {
      time: formatIsoTime(clock.now()),
      namespace: "",
      task: "",
      node: nodeName(state.get(), node),
      stream: "missing",
      reason: "unlisted",
      text: "The node does not respond. It may have logs of removed containers.",
    };
  }

  /** With `follow`, continues in the task's next container and after a node outage. */
  async *#readTask(task: LoggedTask, options: TaskLogOptions): AsyncIterable<readonly LogEntry[]> {
    const { state, observations, clock, logger } = this.#options;
    const { follow, signal } = options;
    const { namespace } = splitServiceKey(task.service);
    const openedMs = clock.now();
    let lastMs: number | undefined;
    let requested = options;
    let isMissing = false;
    const toEntry = (
      timeMs: number,
      rest: Omit<LogEntry, "time" | "namespace" | "task" | "node">,
    ): LogEntry => ({
      time: formatIsoTime(timeMs),
      namespace,
      task: task.name,
      ...(options.removedSinceMs !== undefined && {
        revision: task.revision,
        isRetired: isRetired(state.get(), task),
      }),
      ...(task.run !== undefined && { run: task.run }),
      node: nodeName(state.get(), task.nodeId),
      ...rest,
    });
    for (let retries = 0; ; retries += 1) {
      const seenMs = lastMs;
      const status = statusOf(observations.get(), task);
      try {
        for await (const lines of this.readContainer(task, requested)) {
          const unseen = lines.filter(({ timeMs }) => seenMs === undefined || timeMs > seenMs);
          const last = unseen.at(-1);
          if (last === undefined) continue;
          lastMs = last.timeMs;
          retries = 0;
          yield unseen.map(({ timeMs, ...line }) => toEntry(timeMs, line));
        }
        isMissing = false;
      } catch (error) {
        if (signal.aborted) return;
        // An unreachable node must not end the streams of the others.
        logger.debug({ taskId: task.id, error: messageOf(error) }, "log stream ended");
        if (!isMissing) yield [toEntry(clock.now(), describeGap(error))];
        isMissing = true;
      }
      if (!follow || signal.aborted) return;
      if (isRetired(state.get(), task)) return;
      const pastMs = options.tail === undefined ? options.sinceMs : openedMs;
      // A search that failed before its first line still owes the earlier matches.
      const isOwed = isMissing && lastMs === undefined && options.filter !== undefined;
      if (!isOwed) requested = { ...options, tail: undefined, sinceMs: lastMs ?? pastMs };
      const pauseMs = backoffMs(retries, { initialMs: reopenMinMs, maxMs: reopenMaxMs });
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
      if (!isMissing && status !== undefined && retries >= maxEmptyReads)
        await this.#awaitChange(task, status, options);
    }
  }

  /** Spares the engine, which scans the whole log of a stopped container at each reopening. */
  async #awaitChange(task: LoggedTask, status: TaskStatus, { signal }: Abortable): Promise<void> {
    const { state, observations, clock } = this.#options;
    const changed = new Wakeup();
    const check = () => {
      const isSame = sameValue(statusOf(observations.get(), task), status);
      if (!isSame || isRetired(state.get(), task)) changed.wake();
    };
    using subscriptions = new DisposableStack();
    subscriptions.defer(observations.subscribe(check));
    subscriptions.defer(state.subscribe(check));
    check();
    await changed.wait(clock, { atMostMs: unchangedReopenMs, signal });
  }

  /** Reads the task's log once, until its current container exits. */
  async *readContainer(task: TaskLocation, options: TaskLogOptions): LogBatches {
    yield* unwrapFrames(this.#callRead(task.nodeId, toRequest(task, options), options));
  }

  async *#serve(request: LogRequest, { signal }: CallContext): AsyncIterable<LogFrame> {
    try {
      yield* readLocalLog(this.#options, request.taskId, { ...request, signal });
    } catch (error) {
      yield { failure: messageOf(error) };
    }
  }
}

async function* unwrapFrames(frames: AsyncIterable<LogFrame>): LogBatches {
  for await (const frame of frames) {
    if ("failure" in frame) throw new UnreadableLogError(frame.failure);
    yield frame;
  }
}

function describeGap(error: unknown) {
  const gap = { stream: "missing", text: messageOf(error) } as const;
  return error instanceof UnreadableLogError ? ({ ...gap, reason: "unreadable" } as const) : gap;
}

function toRequest(task: TaskLocation, options: TaskLogOptions): LogRequest {
  const { follow, tail, sinceMs, container, untilMs, removedSinceMs } = options;
  return {
    taskId: task.id,
    follow,
    acceptsFailure: true,
    acceptsBatches: true,
    ...(isLineSearch(options) && lineSearchSchema.parse(options)),
    ...(options.previous && { previous: true }),
    ...(tail === undefined ? {} : { tail }),
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(container === undefined ? {} : { container }),
    ...(untilMs === undefined ? {} : { untilMs }),
    ...(removedSinceMs === undefined ? {} : { removedSinceMs }),
  };
}
