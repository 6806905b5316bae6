// Sends a JSON document to a user's program or HTTP endpoint.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { PassThrough } from "node:stream";
import { type Abortable, deadline, onAbort } from "../async.ts";
import type { Clock } from "../clock.ts";
import { CodedError, codeOf } from "../errors.ts";
import { readTextBounded } from "./bounded-stream.ts";
import { sendHttpRequest } from "./http-request.ts";
import { toolEnvironment } from "./run-tool.ts";

type Hook = { readonly command: readonly string[] } | { readonly url: string };

type Options = Abortable & {
  readonly clock: Pick<Clock, "sleep">;
  readonly timeoutMs: number;
  /** For a command, which inherits only `PATH`. */
  readonly env?: NodeJS.ProcessEnv;
  /** For a URL: sent as a bearer token. */
  readonly token?: string | undefined;
};

const maxErrorLength = 300;
/** A process that the hook leaves in the background may hold its output open. */
const outputGraceMs = 1_000;

/**
 * Returns the hook's output or response body.
 * @throws unless it exits with 0 or responds with 2xx in time. The message is a sentence fragment.
 */
export async function callHook(hook: Hook, document: object, options: Options): Promise<string> {
  using limit = deadline(options.clock, options);
  const { signal } = limit;
  const body = `${JSON.stringify(document)}\n`;
  if ("command" in hook) return await runCommand(hook.command, body, { ...options, signal });
  const headers = {
    "content-type": "application/json",
    ...(options.token && { authorization: `Bearer ${options.token}` }),
  };
  const { status, text } = await sendHttpRequest(hook.url, { headers, body, signal });
  if (status < 200 || status > 299) throw new Error(`it responded with status ${status}`);
  return text;
}

async function runCommand(
  [program = "", ...args]: readonly string[],
  input: string,
  { env, signal, clock }: Options,
): Promise<string> {
  signal.throwIfAborted();
  // A process group of its own, so that a timeout also ends what a script has started.
  const child = spawn(program, args, { env: { ...toolEnvironment(), ...env }, detached: true });
  await once(child, "spawn").catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw new Error(`cannot execute ${program}: ${codeOf(error)}`);
    throw new CodedError("not_installed", `${program} is not installed`);
  });
  const exited = once(child, "exit");
  const closed = once(child, "close");
  const kill = () => {
    if (child.pid && (child.exitCode ?? child.signalCode) === null)
      process.kill(-child.pid, "SIGKILL");
  };
  using _cancellation = onAbort(signal, kill);
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    stderr = (stderr + chunk).slice(-maxErrorLength);
  });
  child.stdin.on("error", () => undefined).end(input);
  const stdout = child.stdout.pipe(new PassThrough(), { end: false });
  const output = readTextBounded(stdout);
  output.catch(kill);
  const [status, killedBy] = await exited;
  using grace = deadline(clock, { timeoutMs: outputGraceMs, signal });
  if (!signal.aborted) await Promise.race([closed, once(grace.signal, "abort")]);
  // Closing the pipes would kill a background process at its next write.
  child.stdout.unpipe().resume();
  stdout.end();
  signal.throwIfAborted();
  const text = await output;
  if (status === 0) return text;
  const detail = stderr.trim().split("\n").at(-1);
  throw new Error(
    `${program} ended with ${killedBy ?? `status ${status}`}${detail ? `: ${detail}` : ""}`,
  );
}
