// Reads a dump from the output of its command, so that it takes no room on the node.

import { HookExitError } from "../../../../agent/hooks.ts";
import type { ContainerRuntime } from "../../../../agent/runtime/index.ts";
import { quoteErrorLines } from "../../../../lib/error-lines.ts";
import type { Abortable } from "../../../../lib/index.ts";

const maxKeptLength = 32_768;
const maxQuotedLength = 300;

/**
 * An engine drops the output that is still unread soon after a command has ended, and reports no
 * error. So this prints a mark after the output, and waits until the reader has seen it.
 */
const markEnd = '"$@" </dev/null || exit; printf %s "$0"; read -r _; true';

/** Returns what the command has printed to standard error. @throws Error unless the dump is whole. */
export async function* streamDump(
  runtime: Pick<ContainerRuntime, "openExec">,
  { id, command }: { readonly id: string; readonly command: readonly string[] },
  options: Abortable,
): AsyncGenerator<Uint8Array, string> {
  const mark = Buffer.from(crypto.randomUUID());
  const argv = ["/bin/sh", "-c", markEnd, String(mark), ...command];
  const request = { argv, environment: {}, tty: false, stdin: true };
  await using session = await runtime.openExec(id, request, options);
  const decoder = new TextDecoder();
  let messages = "";
  let tail = Buffer.alloc(0);
  for await (const { stream, bytes } of session.output()) {
    if (stream === "stderr") {
      messages = (messages + decoder.decode(bytes, { stream: true })).slice(-maxKeptLength);
      continue;
    }
    const all = Buffer.concat([tail, bytes]);
    tail = all.subarray(-mark.length);
    if (tail.equals(mark)) session.endInput();
    yield all.subarray(0, -mark.length);
  }
  const outcome = await session.outcome();
  if (outcome.kind === "exited" && outcome.exitCode !== 0)
    throw new HookExitError(
      outcome.exitCode,
      quoteErrorLines(messages.split("\n"), maxQuotedLength),
    );
  if (!tail.equals(mark)) throw new Error("Its output has ended before the dump was complete.");
  return messages;
}
