import type { Writable } from "node:stream";
import type { ContainerSession } from "../../../agent/runtime/index.ts";

/** Wraps plain byte streams as an exec session. A clean end is reported as exit code 0. */
export function createByteSession(options: {
  /** If undefined, input is discarded. */
  readonly input: Writable | undefined;
  readonly output: AsyncIterable<Uint8Array>;
  /** Awaited after the output ends. A rejection fails the session. */
  readonly ended?: () => Promise<void>;
  readonly release?: () => void;
}): ContainerSession {
  const { input } = options;
  // The error surfaces through `output` or `outcome`.
  input?.on("error", () => undefined);
  return {
    async *output() {
      for await (const bytes of options.output) yield { stream: "stdout", bytes };
    },
    write: async (bytes) => {
      if (input?.writable) await new Promise((resolve) => input.write(bytes, resolve));
    },
    endInput: () => void input?.end(),
    resize: async () => undefined,
    outcome: async () => {
      await options.ended?.();
      return { kind: "exited", exitCode: 0 };
    },
    [Symbol.asyncDispose]: async () => {
      options.release?.();
      input?.destroy();
    },
  };
}
