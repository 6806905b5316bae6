import { type Clock, messageOf, raceAbort, withTimeout } from "../lib/index.ts";
import type { HookSpec } from "../model/spec/index.ts";
import { plain } from "./last-output.ts";
import type { ContainerRuntime } from "./runtime/index.ts";

const maxOutputLength = 300;

export type HookTools = {
  readonly runtime: Pick<ContainerRuntime, "openExec">;
  readonly clock: Clock;
};
type Limits = { readonly timeoutMs: number; readonly signal: AbortSignal };

/** Runs one hook to its end. Rejects with a sentence where it fails, or takes too long. */
export async function runHook(
  { runtime, clock }: HookTools,
  containerId: string,
  { command, ...how }: HookSpec,
  limits: Limits,
): Promise<void> {
  const run = async (signal: AbortSignal) => {
    const request = { ...how, argv: command, tty: false, stdin: false };
    await using running = await runtime.openExec(containerId, request, { signal });
    const decoder = new TextDecoder();
    let output = "";
    for await (const { bytes } of running.output()) {
      output = (output + decoder.decode(bytes, { stream: true })).slice(-maxOutputLength);
    }
    const outcome = await running.outcome();
    if (outcome.kind !== "exited" || outcome.exitCode === 0) return;
    const said = output === "" ? "" : ` It printed last: "${plain(output)}".`;
    throw new Error(`It ended with status ${outcome.exitCode}.${said}`);
  };
  // One that is given up takes a while to be killed, which no stop may wait for.
  await withTimeout(clock, limits, (signal) => raceAbort(run(signal), signal));
}

/** Without its arguments, among which may be a password. */
export function hookText(
  key: "post_start" | "pre_stop",
  index: number,
  { command }: HookSpec,
): string {
  return `${key} hook ${index + 1} (${command[0]?.split(/\s/)[0]})`;
}

/** Runs them in order, within one time for all. Tells what went wrong with the first that fails. */
export async function runStopHooks(
  tools: HookTools,
  containerId: string,
  hooks: readonly HookSpec[],
  limits: Limits,
): Promise<string | undefined> {
  return await withTimeout(tools.clock, limits, async (signal) => {
    for (const [i, hook] of hooks.entries()) {
      try {
        await runHook(tools, containerId, hook, { ...limits, signal });
      } catch (error) {
        limits.signal.throwIfAborted();
        const remedy = signal.aborted ? " Raise stop_grace_period to give it more time." : "";
        return `The ${hookText("pre_stop", i, hook)} failed, and the stop goes on: ${messageOf(error)}${remedy}`;
      }
    }
    return undefined;
  });
}
