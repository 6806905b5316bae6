import { type Clock, withTimeout } from "../lib/index.ts";
import type { Container, ContainerRuntime } from "./runtime/index.ts";

/** What a program that gives up has to say stands at the end, and is short. */
const maxLines = 3;
const maxLength = 300;
/** A pass of the agent waits for it: an engine that is slow to tell is not asked again. */
const timeoutMs = 1_000;

/** One container may end more than once. */
type Ending = { readonly finishedAtMs: number; readonly text: string };

/**
 * What containers that failed printed last. Each is removed with its task, and what it printed with
 * it, though it may be all that tells why an update fails.
 */
export class LastOutput {
  readonly #runtime: Pick<ContainerRuntime, "logs">;
  readonly #clock: Clock;
  #known: ReadonlyMap<string, Ending> = new Map();
  /** The time of the last line that was read: a container that is started again keeps its output. */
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

  /** Empty where nothing was printed, or is known. */
  of(containerId: string): string {
    return this.#known.get(containerId)?.text ?? "";
  }

  /** Reads that of the containers that have failed since the last call; never rejects. */
  async read(containers: readonly Container[], signal: AbortSignal): Promise<void> {
    for (const id of this.#readUntilMs.keys())
      if (!containers.some((each) => each.id === id)) this.#readUntilMs.delete(id);
    const endings = containers.flatMap(({ id, state }) =>
      state.kind === "exited" && state.exitCode !== 0 ? [this.#ending(id, state, signal)] : [],
    );
    this.#known = new Map(await Promise.all(endings));
  }

  async #ending(
    id: string,
    { finishedAtMs }: { readonly finishedAtMs: number },
    signal: AbortSignal,
  ): Promise<readonly [string, Ending]> {
    const known = this.#known.get(id);
    if (known?.finishedAtMs === finishedAtMs) return [id, known];
    return [id, { finishedAtMs, text: await this.#end(id, signal) }];
  }

  async #end(containerId: string, signal: AbortSignal): Promise<string> {
    const lines: string[] = [];
    const beforeMs = this.#readUntilMs.get(containerId) ?? Number.NEGATIVE_INFINITY;
    const read = async (limited: AbortSignal) => {
      const options = { follow: false, tail: maxLines, signal: limited };
      for await (const { text, timeMs } of this.#runtime.logs(containerId, options)) {
        if (timeMs <= beforeMs) continue;
        lines.push(text);
        this.#readUntilMs.set(containerId, timeMs);
      }
    };
    // Some engines keep no output, and the container may be gone by now.
    await withTimeout(this.#clock, { timeoutMs, signal }, read).catch(() => undefined);
    return plain(lines.join(" ")).slice(-maxLength);
  }
}

/** It is shown in terminals, where colours and control characters would do something. */
export function plain(text: string): string {
  const colours = /\p{Cc}\[[\d;?]*[A-Za-z]/gu;
  return text
    .replace(colours, "")
    .replace(/[\s\p{Cc}]+/gu, " ")
    .trim();
}
