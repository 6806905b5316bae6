import type { Worker } from "node:worker_threads";
import type { Logger } from "../../../lib/index.ts";
import type { Orders, Report } from "./worker-thread.ts";

type Result<Name extends keyof Orders> = Awaited<ReturnType<Orders[Name]>>;

/** The first worker's end of another one. Orders are begun in the order in which they are given. */
export class WorkerLink {
  readonly #thread: Worker;
  readonly #awaited = new Map<number, (result: unknown) => void>();
  #lastId = 0;

  /** It must be given no orders after `onExit`. */
  constructor(thread: Worker, logger: Logger, onExit: () => void) {
    this.#thread = thread;
    thread.on("message", (report: Report) => {
      if ("warning" in report) logger.warn(report.fields, report.warning);
      else {
        this.#awaited.get(report.id)?.(report.result);
        this.#awaited.delete(report.id);
      }
    });
    thread.on("error", (error: Error) => logger.error({ error: error.stack }, "a worker failed"));
    thread.once("exit", () => {
      onExit();
      for (const resolve of this.#awaited.values()) resolve(undefined);
    });
  }

  /** Undefined when it has ended, and all its ports and connections with it. */
  order<Name extends keyof Orders>(
    name: Name,
    ...[given]: Parameters<Orders[Name]>
  ): Promise<Result<Name> | undefined> {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.#lastId += 1;
    this.#awaited.set(this.#lastId, resolve);
    this.#thread.postMessage({ id: this.#lastId, name, given });
    return promise as Promise<Result<Name> | undefined>;
  }

  async end(): Promise<void> {
    await this.order("end");
    await this.#thread.terminate();
  }
}
