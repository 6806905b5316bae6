import { type Abortable, raceAbort, type TaskId } from "../../lib/index.ts";
import type { ContainerConsole } from "./container-console.ts";

/** Somebody who wants to be joined with a container before it starts. */
export type WaitingClient = {
  /** Aborted when the client has gone. */
  readonly signal: AbortSignal;
  connect(console: ContainerConsole): void;
  fail(error: unknown): void;
};

/** Where clients wait for their containers, and containers that must not start alone for clients. */
export class AttachDesk {
  readonly #clients = new Map<TaskId, WaitingClient>();
  #change = Promise.withResolvers<void>();

  /** Resolves when the task's container is about to run; at most one client waits for each. */
  async join(taskId: TaskId, { signal }: Abortable): Promise<ContainerConsole> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<ContainerConsole>();
    const client: WaitingClient = { signal, connect: resolve, fail: reject };
    this.#clients.set(taskId, client);
    this.#change.resolve();
    this.#change = Promise.withResolvers();
    return await raceAbort(promise, signal).finally(() => {
      if (this.#clients.get(taskId) === client) this.#clients.delete(taskId);
    });
  }

  /** The client of a task's container; undefined when none has come by the abort. */
  async clientOf(taskId: TaskId, { signal }: Abortable): Promise<WaitingClient | undefined> {
    for (;;) {
      const client = this.#clients.get(taskId);
      if (client !== undefined || signal.aborted) return client;
      await raceAbort(this.#change.promise, signal).catch(() => undefined);
    }
  }
}
