// Runs the programs that manage pools. They may take hours, and end with the daemon.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { stat } from "node:fs/promises";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { type Abortable, onAbort } from "../../../../lib/index.ts";
import { toolEnvironment } from "../../../../lib/io/run-tool.ts";

type Command = readonly string[];
type Options = Partial<Abortable> & { readonly input?: AsyncIterable<Uint8Array> };

const maxErrorLength = 2_000;

const remedies: readonly (readonly [RegExp, string])[] = [
  [/No space left/, "Free space on this node's disk, or delete snapshots."],
  [
    /Input\/output error/,
    "`dmesg` names the damaged file or disk. Before Linux 6.14, writing with O_DIRECT can cause this: turn it off in the application.",
  ],
];

/** Returns a program's output. Even if cancelled, it settles only after the program has exited. */
export async function run(command: Command, options: Options = {}): Promise<string> {
  return await text(streamOutput(command, options));
}

/** Yields a program's output, and then throws if it has failed. */
export async function* streamOutput(
  command: Command,
  { signal, input }: Options,
): AsyncGenerator<Uint8Array> {
  signal?.throwIfAborted();
  // SIGINT, because a killed `btrfs scrub` would continue in the kernel.
  const child = spawn("setpriv", ["--pdeathsig", "INT", ...command], { env: toolEnvironment() });
  await once(child, "spawn");
  const closed = once(child, "close");
  const stop = () => child.kill("SIGINT");
  using _cancellation = signal && onAbort(signal, stop);
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    stderr = (stderr + chunk).slice(0, maxErrorLength);
  });
  const source = Readable.from(input ?? [], { objectMode: false }).on("error", stop);
  // If the program stops reading, its own error says why.
  source.pipe(child.stdin).on("error", () => undefined);
  try {
    yield* child.stdout;
    const [status] = await closed;
    signal?.throwIfAborted();
    if (source.errored) throw source.errored;
    if (status !== 0) throw new Error(formatFailure(command, stderr));
  } finally {
    source.destroy();
    stop();
    await closed;
  }
}

function formatFailure(command: Command, stderr: string): string {
  const name = command.slice(0, 3).filter((word) => /^[a-z][a-z.]*$/.test(word));
  const cause = /^ERROR: (.*)/m.exec(stderr)?.[1] ?? stderr.trim().split("\n")[0];
  const remedy = remedies.find(([pattern]) => pattern.test(stderr))?.[1] ?? "";
  return `${name.join(" ")} failed: ${cause?.replace(/\.$/, "") || "it gave no reason"}. ${remedy}`.trim();
}

/** The disk space of a directory's files. */
export async function measureDirectory(path: string, options: Abortable): Promise<number> {
  await stat(path);
  let output = "";
  try {
    for await (const chunk of streamOutput(["du", "-sB1", `${path}/.`], options)) output += chunk;
  } catch (error) {
    // It also fails if the application deletes a file meanwhile, but still prints the total.
    if (output === "") throw error;
  }
  return Number.parseInt(output, 10);
}
