// Streams task logs between nodes, and resumes them after a container restart or a lost connection.

import { z } from "zod";
import {
  type Container,
  type ContainerLogLine,
  containerLabels,
} from "../../agent/runtime/index.ts";
import { isSandbox } from "../../agent/runtime/sandbox.ts";
import { type LogEntry, maxMatchLength } from "../../api/contract/index.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import {
  backoffMs,
  codeOf,
  messageOf,
  splitServiceKey,
  type TaskId,
  taskId,
} from "../../lib/index.ts";
import {
  type ClusterState,
  nodeName,
  statusOf,
  type Task,
  taskName,
  templateOf,
} from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import {
  type CallContext,
  NotServedError,
  type StreamClient,
  serveStream,
  streamProtocol,
} from "../../transport/index.ts";
import type { TaskLogOptions } from "./log-handlers.ts";
import { isSearch, searchLog } from "./log-search.ts";
import { mergeStreams } from "./merge-streams.ts";

const requestSchema = z.object({
  taskId: z.string().max(64).transform(taskId),
  follow: z.boolean(),
  tail: z.number().int().nonnegative().optional(),
  sinceMs: z.number().optional(),
  container: z.string().max(63).optional(),
  match: z.string().max(maxMatchLength).optional(),
  previous: z.boolean().optional(),
  untilMs: z.number().optional(),
  /** The caller understands a failure frame. Release 0.2 neither sets nor reads this. */
  acceptsFailure: z.boolean().optional(),
});

const lineSchema = z.object({
  stream: z.enum(["stdout", "stderr"]),
  timeMs: z.number(),
  text: z.string(),
});

/** A failure ends the stream. It is a frame, since a reset would discard the lines in transit. */
const frameSchema = z.union([lineSchema, z.object({ failure: z.string() })]);

export const logsProtocol = streamProtocol({
  id: "/skein/logs/1",
  isBulk: true,
  request: requestSchema,
  response: frameSchema,
});
/**
 * Adds `match` and `untilMs`. It has its own id, so that an older node rejects it instead of
 * ignoring them.
 */
export const logSearchProtocol = { ...logsProtocol, id: "/skein/log-search/1" };

type LogRequest = z.infer<typeof requestSchema>;
type LogFrame = z.infer<typeof frameSchema>;

/** The node responded, but could not read the log. */
class UnreadableLogError extends Error {}

type TaskLogsOptions = Pick<
  NodeContext,
  "self" | "state" | "observations" | "network" | "clock" | "logger" | "runtime"
>;

/** The exponential backoff for reopening a stream. */
const reopenMinMs = 250;
const reopenMaxMs = 2_000;

/** Reads the logs of tasks on any node. */
export class TaskLogs {
  readonly #options: TaskLogsOptions;
  readonly #callRead: StreamClient<LogRequest, LogFrame>;
  readonly #callSearch: StreamClient<LogRequest, LogFrame>;

  constructor(options: TaskLogsOptions) {
    this.#options = options;
    this.#callRead = serveStream(options, logsProtocol, this.#serve.bind(this));
    this.#callSearch = serveStream(options, logSearchProtocol, this.#serve.bind(this));
  }

  /**
   * Merges the lines of the selected tasks in arrival order. With `follow`, new tasks are included.
   */
  read(
    isSelected: (task: Task, state: ClusterState) => boolean,
    options: TaskLogOptions,
  ): AsyncIterable<LogEntry> {
    const { state } = this.#options;
    const known = state.get().tasks;
    const selectTasks = () => {
      const now = state.get();
      return [...now.tasks.values()].filter((task) => isSelected(task, now));
    };
    // The runs of a job share task names, so they are read one after another.
    const sourceOf = ({ id, service, slot, run }: Task) =>
      options.follow || run === undefined ? id : `${service}.${slot}`;
    return mergeStreams<readonly Task[], LogEntry>({
      sources: () => Map.groupBy(selectTasks(), sourceOf),
      changed: options.follow ? state : undefined,
      open: (tasks) => this.#readSequentially(tasks, known, options),
      signal: options.signal,
    });
  }

  async *#readSequentially(
    tasks: readonly Task[],
    known: ClusterState["tasks"],
    options: TaskLogOptions,
  ): AsyncIterable<LogEntry> {
    for (const task of tasks.toSorted((a, b) => a.createdAtMs - b.createdAtMs)) {
      // `tail` does not apply to a task that was created after the request.
      yield* this.#readTask(task, known.has(task.id) ? options : { ...options, tail: undefined });
    }
  }

  /** With `follow`, continues in the task's next container and after a node outage. */
  async *#readTask(task: Task, options: TaskLogOptions): AsyncIterable<LogEntry> {
    const { state, clock, logger } = this.#options;
    const { follow, signal } = options;
    const { namespace } = splitServiceKey(task.service);
    const openedMs = clock.now();
    let lastMs: number | undefined;
    let requested = options;
    let isMissing = false;
    const toEntry = (
      timeMs: number,
      rest: Pick<LogEntry, "stream" | "text" | "reason">,
    ): LogEntry => ({
      time: formatIsoTime(timeMs),
      namespace,
      task: taskName(state.get(), task),
      ...(task.run !== undefined && { run: task.run }),
      node: nodeName(state.get(), task.nodeId),
      ...rest,
    });
    for (let retries = 0; ; retries += 1) {
      const seenMs = lastMs;
      try {
        for await (const { timeMs, stream, text } of this.readContainer(task, requested)) {
          if (seenMs !== undefined && timeMs <= seenMs) continue;
          lastMs = timeMs;
          retries = 0;
          yield toEntry(timeMs, { stream, text });
        }
        isMissing = false;
      } catch (error) {
        if (signal.aborted) return;
        // An unreachable node must not end the streams of the others.
        logger.debug({ taskId: task.id, error: messageOf(error) }, "log stream ended");
        if (!isMissing) yield toEntry(clock.now(), describeGap(error));
        isMissing = true;
      }
      if (!follow || signal.aborted) return;
      if (state.get().tasks.get(task.id)?.desired !== "running") return;
      const pastMs = options.tail === undefined ? options.sinceMs : openedMs;
      requested = { ...options, tail: undefined, sinceMs: lastMs ?? pastMs };
      const pauseMs = backoffMs(retries, { initialMs: reopenMinMs, maxMs: reopenMaxMs });
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
    }
  }

  /** Reads the task's current container. */
  async *readContainer(task: Task, options: TaskLogOptions): AsyncIterable<ContainerLogLine> {
    const read = (requested: TaskLogOptions) =>
      unwrapFrames(this.#callRead(task.nodeId, toRequest(task, requested), requested));
    if (!isSearch(options)) return yield* read(options);
    try {
      yield* unwrapFrames(this.#callSearch(task.nodeId, toRequest(task, options), options));
    } catch (error) {
      if (!(error instanceof NotServedError)) throw error;
      // A node that is too old to search sends all lines, which are filtered here.
      const { sinceMs, container, signal } = options;
      yield* searchLog((reading) => read({ sinceMs, container, signal, ...reading }), options);
    }
  }

  async *#serve(request: LogRequest, { signal }: CallContext): AsyncIterable<LogFrame> {
    try {
      yield* this.#readLocal(request.taskId, { ...request, signal });
    } catch (error) {
      // A container that was removed meanwhile has no more lines.
      if (codeOf(error) === "not_found") return;
      if (request.acceptsFailure) yield { failure: messageOf(error) };
    }
  }

  async *#readLocal(id: TaskId, options: TaskLogOptions): AsyncIterable<ContainerLogLine> {
    const all = await this.#options.runtime.list({ signal: options.signal });
    const container = this.#pickContainer(
      all.filter((each) => each.taskId === id && !isSandbox(each)),
      id,
      options.container,
    );
    if (container === undefined) return;
    yield* options.previous
      ? this.#readPrevious(container, { ...options, follow: false })
      : this.#readLines(container.id, options);
  }

  /** In a sandbox each run has its own container. Elsewhere a restart continues the same log. */
  async *#readPrevious(
    { id, taskId, labels }: Container,
    options: TaskLogOptions,
  ): AsyncIterable<ContainerLogLine> {
    const task = this.#options.state.get().tasks.get(taskId);
    const { containers = [] } = (task && statusOf(this.#options.observations.get(), task)) ?? {};
    const lifecycle = containers.find(
      ({ name }) => name === labels[containerLabels.container],
    )?.lifecycle;
    const previousId = lifecycle === undefined ? id : lifecycle.lastExit?.containerId;
    if (previousId) yield* this.#readLines(previousId, options);
  }

  async *#readLines(containerId: string, options: TaskLogOptions): AsyncIterable<ContainerLogLine> {
    const { runtime } = this.#options;
    const { follow, tail, sinceMs = 0, signal } = options;
    const lines = isSearch(options)
      ? searchLog((reading) => runtime.logs(containerId, { ...reading, signal }), options)
      : runtime.logs(containerId, { follow, signal, ...(tail === undefined ? {} : { tail }) });
    for await (const line of lines) {
      if (line.timeMs >= sinceMs) yield line;
    }
  }

  /** Picks the newest container with this name, by default the main one. */
  #pickContainer(
    containers: readonly Container[],
    id: TaskId,
    name: string | undefined,
  ): Container | undefined {
    const state = this.#options.state.get();
    const task = state.tasks.get(id);
    const template = task === undefined ? undefined : templateOf(state, task);
    const requested = name ?? template?.pod?.main;
    const startsOf = ({ labels }: Container) => Number(labels[containerLabels.restarts] ?? 0);
    return containers
      .filter(
        ({ labels }) => requested === undefined || labels[containerLabels.container] === requested,
      )
      .toSorted((a, b) => startsOf(b) - startsOf(a))[0];
  }
}

async function* unwrapFrames(frames: AsyncIterable<LogFrame>): AsyncIterable<ContainerLogLine> {
  for await (const frame of frames) {
    if ("failure" in frame) throw new UnreadableLogError(frame.failure);
    yield frame;
  }
}

function describeGap(error: unknown) {
  const gap = { stream: "missing", text: messageOf(error) } as const;
  return error instanceof UnreadableLogError ? ({ ...gap, reason: "unreadable" } as const) : gap;
}

function toRequest(task: Task, options: TaskLogOptions): LogRequest {
  const { follow, tail, sinceMs, container, match, untilMs } = options;
  return {
    taskId: task.id,
    follow,
    acceptsFailure: true,
    ...(options.previous && { previous: true }),
    ...(tail === undefined ? {} : { tail }),
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(container === undefined ? {} : { container }),
    ...(match === undefined ? {} : { match }),
    ...(untilMs === undefined ? {} : { untilMs }),
  };
}
