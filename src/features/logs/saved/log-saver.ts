// Copies the end of a container's log while the container is being removed.

import {
  type Container,
  type ContainerLogLine,
  containerLabels,
} from "../../../agent/runtime/index.ts";
import { isSandbox } from "../../../agent/runtime/sandbox.ts";
import { type Abortable, deadline, messageOf, raceAbort } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import type { NodeContext } from "../../../node/context.ts";
import { findOrigin } from "./log-origin.ts";
import { isSameNamespace } from "./namespace-identity.ts";
import { retention } from "./retention.ts";
import type { SavedLog } from "./saved-log.ts";
import type { SavedLogStore } from "./saved-log-store.ts";

/** How long a removal waits for the log to open. It never waits for the copy. */
export const openWaitMs = 500;
/** Ends the read from a log driver that hangs. The lines so far are saved. */
export const readTimeoutMs = 10_000;
const shutdownWaitMs = 2_000;
/** Each holds one log in memory. */
const maxConcurrentCopies = 4;
/** Each holds a connection to the engine. */
const maxPendingSaves = 1_000;

type Deps = Pick<NodeContext, "state" | "runtime" | "clock" | "logger">;
type PendingSave = { readonly log: SavedLog; readonly done: Promise<void> };

/** Saves logs, and serves them from the moment of the removal, before they reach the disk. */
export class LogSaver implements AsyncDisposable {
  readonly #deps: Deps;
  readonly #store: SavedLogStore;
  readonly #pending = new Map<string, PendingSave>();
  readonly #copies = new Semaphore(maxConcurrentCopies);
  readonly #closing = new AbortController();

  constructor(deps: Deps, store: SavedLogStore) {
    this.#deps = deps;
    this.#store = store;
  }

  /** Resolves once the container may be removed: an open log stays readable. Never rejects. */
  async beginSave(container: Container): Promise<void> {
    const { logger } = this.#deps;
    const log = this.#describe(container);
    if (log === undefined || this.#pending.has(container.id) || this.#closing.signal.aborted)
      return;
    const opened = Promise.withResolvers<void>();
    const done = this.#save(log, opened.resolve)
      .catch((error: unknown) =>
        logger.warn(
          { task: container.taskId, containerId: container.id, error: messageOf(error) },
          "cannot save the whole log of a removed container; check its log driver and the disk space",
        ),
      )
      .finally(() => this.#pending.delete(container.id));
    this.#pending.set(container.id, { log, done });
    await this.#waitAtMost(openWaitMs, Promise.race([opened.promise, done]));
  }

  /** Lists the logs whose namespace still exists. */
  async list(): Promise<readonly SavedLog[]> {
    const pending = [...this.#pending.values()].map(({ log }) => log);
    const all = [...(await this.#store.list()), ...pending];
    const distinct = new Map(all.map((log) => [log.containerId, log]));
    const state = this.#deps.state.get();
    return [...distinct.values()].filter(({ namespace }) => isSameNamespace(state, namespace));
  }

  async read(
    { containerId }: SavedLog,
    { signal }: Abortable,
  ): Promise<readonly ContainerLogLine[]> {
    const pending = this.#pending.get(containerId);
    if (pending !== undefined) await raceAbort(pending.done, signal);
    return await this.#store.read(containerId);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const saved = Promise.all(this.#pending.values().map(({ done }) => done));
    await this.#waitAtMost(shutdownWaitMs, saved);
    this.#closing.abort(new Error("The daemon is stopping."));
    await saved;
  }

  /** Undefined if the container has no log to keep. */
  #describe(container: Container): SavedLog | undefined {
    if (container.state.kind !== "exited" || isSandbox(container)) return undefined;
    const state = this.#deps.state.get();
    const origin = findOrigin(state, container);
    if (origin === undefined || !isSameNamespace(state, origin.namespace)) return undefined;
    return {
      ...origin,
      containerId: container.id,
      container: container.labels[containerLabels.container] ?? "",
      restarts: Number(container.labels[containerLabels.restarts] ?? 0),
      removedAtMs: this.#deps.clock.now(),
      removedAtIndex: state.index,
    };
  }

  async #save(log: SavedLog, onOpen: () => void): Promise<void> {
    if (this.#pending.size >= maxPendingSaves)
      throw new Error(`${maxPendingSaves} other logs are waiting to be saved.`);
    const { runtime, clock } = this.#deps;
    const { signal } = this.#closing;
    const reading = new AbortController();
    const options = { follow: false, tail: retention.maxLinesPerLog, signal: reading.signal };
    const lines = runtime.logs(log.containerId, options)[Symbol.asyncIterator]();
    using cleanup = new DisposableStack();
    cleanup.defer(() => {
      reading.abort();
      // Not awaited, since a log driver may hang.
      lines.return?.().catch(() => undefined);
    });
    using opening = deadline(clock, { timeoutMs: readTimeoutMs, signal });
    let next = await raceAbort(lines.next(), opening.signal);
    onOpen();
    if (next.done) return;

    using _permit = await this.#copies.acquire({ signal });
    using copying = deadline(clock, { timeoutMs: readTimeoutMs, signal });
    const tail = new LogTail();
    try {
      while (!next.done) {
        tail.push(next.value);
        next = await raceAbort(lines.next(), copying.signal);
      }
    } finally {
      await this.#store.add(log, tail.lines, { signal });
    }
  }

  async #waitAtMost(timeoutMs: number, work: Promise<unknown>): Promise<void> {
    using limit = deadline(this.#deps.clock, { timeoutMs, signal: this.#closing.signal });
    await raceAbort(work, limit.signal).catch(() => undefined);
  }
}

/** Keeps the last lines that fit into one saved log. */
class LogTail {
  readonly lines: ContainerLogLine[] = [];
  #bytes = 0;

  push(line: ContainerLogLine): void {
    this.lines.push(line);
    this.#bytes += Buffer.byteLength(line.text);
    while (this.#bytes > retention.maxBytesPerLog)
      this.#bytes -= Buffer.byteLength(this.lines.shift()?.text ?? "");
  }
}
