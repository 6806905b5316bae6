import { createInterface } from "node:readline/promises";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Reads a line from the terminal without echo. `cancelled` is the error message for Ctrl-C. */
export async function askHidden(
  { note, signal }: Session,
  prompt: string,
  cancelled: string,
): Promise<string> {
  // Without an output stream, readline does not echo the input.
  using lines = createInterface({ input: process.stdin, terminal: true, signal });
  note(prompt);
  const { done, value } = await lines[Symbol.asyncIterator]().next();
  note("\n");
  if (done) throw new CliError("interrupted", cancelled);
  return value;
}
