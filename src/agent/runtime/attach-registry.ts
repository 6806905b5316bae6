import { type Abortable, raceAbort, type TaskId } from "../../lib/index.ts";
import type { ContainerSession } from "./container-session.ts";

/** A client that waits to be attached to a container before it starts. */
export type WaitingClient = {
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
  connect(session: ContainerSession): void;
  fail(error: unknown): void;
};

/** Pairs waiting clients with the containers that must not start unattached. */
export class AttachRegistry {
  readonly #clients = new Map<TaskId, WaitingClient>();
  #change = Promise.withResolvers<void>();

  /** Resolves just before the task's container starts. At most one client waits per task. */
  async waitForContainer(taskId: TaskId, { signal }: Abortable): Promise<ContainerSession> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<ContainerSession>();
    const client: WaitingClient = { signal, connect: resolve, fail: reject };
    this.#clients.set(taskId, client);
    this.#change.resolve();
    this.#change = Promise.withResolvers();
    return await raceAbort(promise, signal).finally(() => {
      if (this.#clients.get(taskId) === client) this.#clients.delete(taskId);
    });
  }

  /** Waits for the task's client. Returns undefined if the signal aborts first. */
  async waitForClient(taskId: TaskId, { signal }: Abortable): Promise<WaitingClient | undefined> {
    for (;;) {
      const client = this.#clients.get(taskId);
      if (client !== undefined || signal.aborted) return client;
      await raceAbort(this.#change.promise, signal).catch(() => undefined);
    }
  }
}
