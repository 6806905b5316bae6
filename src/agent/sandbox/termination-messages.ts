// Reads the termination message of each exited container of a pod, once.

import { messageOf, withTimeout } from "../../lib/index.ts";
import { lastBytesOf, maxTerminationMessageBytes } from "../../model/state/termination-messages.ts";
import type { AgentOptions } from "../agent.ts";
import type { Container } from "../runtime/index.ts";
import { isSandbox, isSandboxed } from "../runtime/sandbox.ts";

/** As in the kubelet. */
const maxLogLines = 80;
const maxLogBytes = 2_048;
/** The read blocks an agent pass, so it is not retried if the engine is slow. */
const timeoutMs = 3_000;

type Deps = Pick<AgentOptions, "runtime" | "readTerminationLog" | "clock" | "logger"> & {
  readonly fallsBackToLogs: (container: Container) => boolean;
};

export class TerminationMessages {
  readonly #deps: Deps;
  /** By container id. In a sandbox, each run is a new container. */
  #messages: ReadonlyMap<string, string> = new Map();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get(containerId: string): string | undefined {
    return this.#messages.get(containerId);
  }

  /** Reads those of the containers that have exited since the last call. Never rejects. */
  async read(containers: readonly Container[], signal: AbortSignal): Promise<void> {
    const entries = containers
      .filter(({ state }) => state.kind === "exited")
      .filter((container) => isSandboxed(container) && !isSandbox(container))
      .map(async (container) => {
        const message = this.get(container.id) ?? (await this.#tryRead(container, signal));
        return [container.id, message] as const;
      });
    this.#messages = new Map(await Promise.all(entries));
  }

  async #tryRead(container: Container, signal: AbortSignal): Promise<string> {
    const { clock, logger } = this.#deps;
    try {
      return await withTimeout(clock, { timeoutMs, signal }, (limited) =>
        this.#readMessage(container, limited),
      );
    } catch (error) {
      const fields = { taskId: container.taskId, error: messageOf(error) };
      if (!signal.aborted) logger.warn(fields, "cannot read a container's termination message");
      return "";
    }
  }

  async #readMessage(container: Container, signal: AbortSignal): Promise<string> {
    const { runtime, readTerminationLog, fallsBackToLogs } = this.#deps;
    const written = await readTerminationLog?.(container);
    if (written) return lastBytesOf(written, maxTerminationMessageBytes);
    const hasFailed = container.state.kind === "exited" && container.state.exitCode !== 0;
    if (!hasFailed || !fallsBackToLogs(container)) return "";
    const logs = runtime.logs(container.id, { follow: false, tail: maxLogLines, signal });
    const lines = await Array.fromAsync(logs, ({ text }) => text);
    return lastBytesOf(lines.join("\n"), maxLogBytes);
  }
}
