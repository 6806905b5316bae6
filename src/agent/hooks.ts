// Runs Compose lifecycle hooks (`post_start`, `pre_stop`) inside a container.

import { quoteErrorLines } from "../lib/error-lines.ts";
import { type Clock, messageOf, raceAbort, withTimeout } from "../lib/index.ts";
import { formatHook } from "../model/reasons/failure.ts";
import type { FailureDetails, TaskFailure } from "../model/reasons/schemas.ts";
import type { HookSpec } from "../model/spec/index.ts";
import type { ContainerRuntime, ContainerSession } from "./runtime/index.ts";

const maxKeptLength = 32_768;
const maxQuotedLength = 300;

export type HookDependencies = {
  readonly runtime: Pick<ContainerRuntime, "openExec">;
  readonly clock: Clock;
};
type Limits = { readonly timeoutMs: number; readonly signal: AbortSignal };

export class HookExitError extends Error {
  readonly exitCode: number;
  readonly output: string;

  constructor(exitCode: number, output: string) {
    super(`It ended with status ${exitCode}.${output && ` It printed last: "${output}".`}`);
    this.exitCode = exitCode;
    this.output = output;
  }
}

/** Runs a hook to completion, and returns the end of its output. Rejects if it fails or times out. */
export async function runHook(
  { runtime, clock }: HookDependencies,
  containerId: string,
  { command, ...options }: HookSpec,
  { input, ...limits }: Limits & { readonly input?: AsyncIterable<Uint8Array> },
): Promise<string> {
  const run = async (signal: AbortSignal) => {
    const request = { ...options, argv: command, tty: false, stdin: input !== undefined };
    await using session = await runtime.openExec(containerId, request, { signal });
    const decoder = new TextDecoder();
    let output = "";
    const read = async () => {
      for await (const { bytes } of session.output())
        output = (output + decoder.decode(bytes, { stream: true })).slice(-maxKeptLength);
    };
    await Promise.all([read(), input && writeInput(session, input)]);
    const outcome = await session.outcome();
    if (outcome.kind !== "exited" || outcome.exitCode === 0) return output;
    throw new HookExitError(outcome.exitCode, quoteErrorLines(output.split("\n"), maxQuotedLength));
  };
  // Killing a cancelled hook takes time, and a stop must not wait for that.
  return await withTimeout(clock, limits, (signal) => raceAbort(run(signal), signal));
}

async function writeInput(session: ContainerSession, input: AsyncIterable<Uint8Array>) {
  for await (const chunk of input) await session.write(chunk);
  session.endInput();
}

/** Identifies a hook without its arguments, which may contain a password. */
export function describeHook(
  hook: "post_start" | "pre_stop",
  index: number,
  { command }: HookSpec,
): FailureDetails {
  return { hook, hookNumber: index + 1, program: command[0]?.split(/\s/)[0] ?? "" };
}

/** Converts an error from {@link runHook} to a task failure. */
export function toHookFailure(hook: FailureDetails, error: unknown, message: string): TaskFailure {
  const exit = error instanceof HookExitError ? error : undefined;
  return {
    reason: "hook_failed",
    message,
    details: { ...hook, summary: messageOf(error), ...(exit && { exitCode: exit.exitCode }) },
    ...(exit?.output && { output: exit.output }),
  };
}

/**
 * Runs `pre_stop` hooks in order under one shared timeout. Stops at the first failure and returns
 * it.
 */
export async function runStopHooks(
  deps: HookDependencies,
  containerId: string,
  hooks: readonly HookSpec[],
  limits: Limits,
): Promise<TaskFailure | undefined> {
  return await withTimeout(deps.clock, limits, async (signal) => {
    for (const [i, hook] of hooks.entries()) {
      try {
        await runHook(deps, containerId, hook, { ...limits, signal });
      } catch (error) {
        limits.signal.throwIfAborted();
        const remedy = signal.aborted ? " Raise stop_grace_period to give it more time." : "";
        const details = describeHook("pre_stop", i, hook);
        const message = `The ${formatHook(details)} failed, and the stop goes on: ${messageOf(error)}${remedy}`;
        return toHookFailure(details, error, message);
      }
    }
    return undefined;
  });
}
