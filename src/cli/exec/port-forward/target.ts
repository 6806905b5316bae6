// Connects forwarded ports to a task, and fails over to its replacement.

import type { TaskView } from "../../../api/contract/index.ts";
import { type Abortable, backoffMs, codeOf, taskId } from "../../../lib/index.ts";
import { systemClock } from "../../../lib/io/system.ts";
import { ignoreNotFound } from "../../session/cli-error.ts";
import { findTask } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";
import { ExecByteStream } from "../byte-stream.ts";

/** How long a connection waits for a task that is being replaced or restarted. */
const timeoutMs = 30_000;
const retryBackoff = { initialMs: 100, maxMs: 2_000 };

/** Sticks to one task while it runs, then resolves the name again. */
export class ForwardTarget {
  readonly #session: Session;
  readonly #name: string;
  #task: TaskView;
  /** Concurrent failures share one lookup. */
  #lookup: Promise<TaskView | undefined> | undefined;

  constructor(
    session: Session,
    task: TaskView,
    { allowsAnyTask }: { readonly allowsAnyTask: boolean },
  ) {
    this.#session = session;
    this.#task = task;
    // Qualify the name, so that a later service in another namespace cannot match.
    this.#name = `${task.namespace}/${task.service}${allowsAnyTask ? "" : `/${task.name}`}`;
  }

  async connect(port: number, { signal }: Abortable): Promise<ExecByteStream> {
    const { client, now } = this.#session;
    const deadlineMs = now() + timeoutMs;
    for (let retry = 0; ; retry += 1) {
      const { id } = this.#task;
      try {
        const request = { kind: "connect", taskId: taskId(id), port, stdin: true } as const;
        return await ExecByteStream.open(client, request, { signal });
      } catch (error) {
        const code = codeOf(error) ?? "";
        if (!["not_found", "conflict", "unreachable"].includes(code) || now() > deadlineMs)
          throw error;
        const found = await this.#resolve();
        if (found !== undefined && found.id !== id) continue;
        // The task is running, so the port itself is unreachable.
        if (found !== undefined && code === "unreachable") throw error;
        await systemClock.sleep(backoffMs(retry, retryBackoff), { signal });
      }
    }
  }

  /** Resolves with undefined if no task is running. */
  #resolve(): Promise<TaskView | undefined> {
    this.#lookup ??= this.#find().finally(() => {
      this.#lookup = undefined;
    });
    return this.#lookup;
  }

  async #find(): Promise<TaskView | undefined> {
    const found = await findTask(this.#session, this.#name).catch(ignoreNotFound);
    if (found?.status !== "running") return undefined;
    if (found.id !== this.#task.id)
      this.#session.note(`switched to ${found.name} on ${found.node}\n`);
    this.#task = found;
    return found;
  }
}
