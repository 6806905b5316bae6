import type { Writable } from "node:stream";
import type { ContainerConsole } from "../../../agent/runtime/index.ts";

/** A console with no process behind it: bytes in, bytes out, and 0 for an end in good order. */
export function byteConsole(parts: {
  /** Absent: what comes is dropped. */
  readonly input: Writable | undefined;
  readonly output: AsyncIterable<Uint8Array>;
  /** Where more has to happen after the end of the output; rejects where that fails. */
  readonly ended?: () => Promise<void>;
  readonly release?: () => void;
}): ContainerConsole {
  const { input } = parts;
  // Whoever reads the output, or waits for the end, learns of it.
  input?.on("error", () => undefined);
  return {
    async *output() {
      for await (const bytes of parts.output) yield { stream: "stdout", bytes };
    },
    write: async (bytes) => {
      if (input?.writable) await new Promise((resolve) => input.write(bytes, resolve));
    },
    endInput: () => void input?.end(),
    resize: async () => undefined,
    outcome: async () => {
      await parts.ended?.();
      return { kind: "exited", exitCode: 0 };
    },
    [Symbol.asyncDispose]: async () => {
      parts.release?.();
      input?.destroy();
    },
  };
}
