import type { Worker } from "node:worker_threads";
import type { Logger } from "../../../lib/index.ts";
import type { IndexedTable } from "../../table/indexed-table.ts";
import { diffTables, noTable } from "../../table/table-patch.ts";
import type { WorkerCommands, WorkerMessage } from "./worker-thread.ts";

type Result<Name extends keyof WorkerCommands> = Awaited<ReturnType<WorkerCommands[Name]>>;

/** The main thread's RPC client for a worker thread. Calls start in the order they are made. */
export class WorkerClient {
  readonly #thread: Worker;
  readonly #pending = new Map<number, (result: unknown) => void>();
  #lastId = 0;
  #hasExited = false;
  /** Resolves with the worker's table once all earlier ones are sent. */
  #table = Promise.resolve(noTable);

  constructor(thread: Worker, logger: Logger, onExit: () => void) {
    this.#thread = thread;
    thread.on("message", (report: WorkerMessage) => {
      if ("warning" in report) logger.warn(report.fields, report.warning);
      else {
        this.#pending.get(report.id)?.(report.result);
        this.#pending.delete(report.id);
      }
    });
    thread.on("error", (error: Error) =>
      logger.error(
        { error: error.stack },
        "worker thread failed; if this recurs, report it with the output of `skein debug bundle`",
      ),
    );
    thread.once("exit", () => {
      this.#hasExited = true;
      onExit();
      for (const resolve of this.#pending.values()) resolve(undefined);
    });
  }

  /** Resolves with undefined if the worker has exited, which closes its ports and connections. */
  invoke<Name extends keyof WorkerCommands>(
    name: Name,
    ...[argument]: Parameters<WorkerCommands[Name]>
  ): Promise<Result<Name> | undefined> {
    if (this.#hasExited) return Promise.resolve(undefined);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#lastId += 1;
    this.#pending.set(this.#lastId, resolve);
    this.#thread.postMessage({ id: this.#lastId, name, argument });
    return promise as Promise<Result<Name> | undefined>;
  }

  /** Sends what differs from the worker's table, and resolves once the worker has applied it. */
  async setTable(table: IndexedTable): Promise<void> {
    this.#table = this.#table.then(async (base) => {
      // Workers have their own versions, since a removal notice changes a table but not its version.
      const next = { version: base.version + 1, table };
      for (const part of diffTables(base, next)) await this.invoke("patchTable", part);
      return next;
    });
    await this.#table;
  }

  async end(): Promise<void> {
    await this.invoke("end");
    await this.#thread.terminate();
  }
}
