// Captures the errors that failed containers have printed for their task status.

import { errorSearchLines, quoteErrorLines } from "../lib/error-lines.ts";
import { type Clock, withTimeout } from "../lib/index.ts";
import type { Container, ContainerRuntime } from "./runtime/index.ts";

const maxLength = 300;
/** The read blocks an agent pass, so it is not retried if the engine is slow. */
const timeoutMs = 1_000;

/** The output of one exit. A container can exit more than once. */
type ExitOutput = { readonly finishedAtMs: number; readonly text: string };

/** Caches the last output of failed containers, which often explains a failed update. */
export class LastOutputCache {
  readonly #runtime: Pick<ContainerRuntime, "logs">;
  readonly #clock: Clock;
  #outputs: ReadonlyMap<string, ExitOutput> = new Map();
  /** The timestamp of the last line read. A restarted container keeps its earlier logs. */
  readonly #readUntilMs = new Map<string, number>();

  constructor({
    runtime,
    clock,
  }: {
    readonly runtime: Pick<ContainerRuntime, "logs">;
    readonly clock: Clock;
  }) {
    this.#runtime = runtime;
    this.#clock = clock;
  }

  /** Returns an empty string if there was no output or it is unknown. */
  get(containerId: string): string {
    return this.#outputs.get(containerId)?.text ?? "";
  }

  /** Reads the output of containers that have failed since the last call. Never rejects. */
  async read(containers: readonly Container[], signal: AbortSignal): Promise<void> {
    for (const id of this.#readUntilMs.keys())
      if (!containers.some((each) => each.id === id)) this.#readUntilMs.delete(id);
    const outputs = containers.flatMap(({ id, state }) =>
      state.kind === "exited" && state.exitCode !== 0 ? [this.#readOnce(id, state, signal)] : [],
    );
    this.#outputs = new Map(await Promise.all(outputs));
  }

  async #readOnce(
    id: string,
    { finishedAtMs }: { readonly finishedAtMs: number },
    signal: AbortSignal,
  ): Promise<readonly [string, ExitOutput]> {
    const cached = this.#outputs.get(id);
    if (cached?.finishedAtMs === finishedAtMs) return [id, cached];
    return [id, { finishedAtMs, text: await this.#readTail(id, signal) }];
  }

  async #readTail(containerId: string, signal: AbortSignal): Promise<string> {
    const lines: string[] = [];
    const beforeMs = this.#readUntilMs.get(containerId) ?? Number.NEGATIVE_INFINITY;
    const read = async (deadlineSignal: AbortSignal) => {
      const options = { follow: false, tail: errorSearchLines, signal: deadlineSignal };
      for await (const { text, timeMs } of this.#runtime.logs(containerId, options)) {
        if (timeMs <= beforeMs) continue;
        lines.push(text);
        this.#readUntilMs.set(containerId, timeMs);
      }
    };
    // Some engines keep no logs, and the container may already be removed.
    await withTimeout(this.#clock, { timeoutMs, signal }, read).catch(() => undefined);
    return quoteErrorLines(lines, maxLength);
  }
}
