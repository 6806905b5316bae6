// Starts the one-off task of `skein run` or `skein once`, and attaches to it.

import { setTimeout as sleep } from "node:timers/promises";
import type { ExecEndFrame } from "../../api/contract/exec/index.ts";
import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { codeOf, messageOf, taskId } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { watchTransfers } from "../output/transfer-watch.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { passExitCode, runExecSession } from "./exec-session.ts";

const pollMs = 100;
/** A task that is still pending after this long is reported as unschedulable. */
const pendingTimeoutMs = 10_000;
/** Signals that are forwarded to the process, as with `docker run`. */
const forwardedSignals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const;

type OneOff = { readonly namespace: string; readonly name: string };

type LaunchOptions = {
  readonly detach: boolean;
  readonly tty: boolean;
  readonly interactive: boolean;
  readonly rm: boolean;
  readonly submit: () => Promise<void>;
  /** Waits for the dependencies, and rejects if one of them fails. */
  readonly dependencies?: ((session: Session) => Promise<unknown>) | undefined;
  /** Prints possible causes of a nonzero exit code. */
  readonly afterFailure?: () => Promise<void>;
};

/** Submits a one-off and waits until it exits or, if detached, until it runs. */
export async function launchOneOff(
  session: Session,
  oneOff: OneOff,
  options: LaunchOptions,
): Promise<void> {
  const start = async () => {
    await options.submit();
    await waitForDependencies(session, oneOff, options);
  };
  if (!options.detach) {
    await passExitCode(session, async () => {
      await start();
      const end = await runAttached(session, oneOff, options);
      // A failure here must not mask the exit code.
      if (end.kind === "exited" && end.exitCode !== 0) {
        await options.afterFailure?.().catch((error: unknown) => {
          session.note(
            `notice: cannot check its dependencies: ${messageOf(error)}\nSee: skein ls\n`,
          );
        });
      }
      return end;
    });
    return;
  }
  await start();
  using _transfers = watchTransfers(session, { namespace: oneOff.namespace });
  await waitForTask(session, oneOff, ({ status }) =>
    ["running", "completed", "failed"].includes(status),
  );
  session.print(session.output === "json" ? `${JSON.stringify(oneOff)}\n` : `${oneOff.name}\n`);
}

/** The scheduler creates the task once the dependencies are ready. It then waits for its client. */
async function waitForDependencies(
  session: Session,
  oneOff: OneOff,
  { dependencies }: LaunchOptions,
): Promise<void> {
  if (dependencies === undefined) return;
  const finished = new AbortController();
  const signal = AbortSignal.any([session.signal, finished.signal]);
  const query = { namespace: oneOff.namespace, service: oneOff.name };
  const untilPlaced = async () => {
    while ((await session.client.call("listTasks", { query, signal })).length === 0)
      await sleep(pollMs, undefined, { signal });
  };
  try {
    await Promise.race([untilPlaced(), dependencies({ ...session, signal })]);
  } catch (error) {
    // Otherwise it would run unexpectedly once the dependencies are fixed.
    await removeQuietly(session, oneOff);
    session.signal.throwIfAborted();
    throw error;
  } finally {
    finished.abort();
  }
}

/** Attaches this terminal until the process ends. */
async function runAttached(
  session: Session,
  oneOff: OneOff,
  { tty, interactive: stdin, rm }: LaunchOptions,
): Promise<ExecEndFrame> {
  const { client, signal, now } = session;
  const note = (line: string) => {
    session.note(line);
    // A terminal in raw mode needs an explicit carriage return.
    if (tty) process.stderr.write("\r");
  };
  using transfers = watchTransfers({ client, signal, now, note }, oneOff);
  let hasStarted = false;
  let end: ExecEndFrame | undefined;
  try {
    const task = await waitForTask(session, oneOff, () => true);
    end = await runExecSession(
      client,
      { kind: "attach", taskId: taskId(task.id), stdin },
      // Do not use the session's signal: the process decides how to handle Ctrl-C.
      {
        terminal: process,
        tty,
        signals: forwardedSignals,
        signal: new AbortController().signal,
        onStart: () => {
          hasStarted = true;
          transfers[Symbol.dispose]();
        },
      },
    );
    return end;
  } finally {
    // Remove a one-off that never started. With --rm the cluster would also remove it, but only
    // some seconds later.
    if (!hasStarted || (rm && end?.kind === "exited")) await removeQuietly(session, oneOff);
    else if (end?.kind !== "exited")
      session.note(
        `${oneOff.name} keeps running. See: skein ps ${oneOff.namespace}/${oneOff.name}\n`,
      );
  }
}

/** Polls until the one-off's task satisfies `matches`. */
async function waitForTask(
  session: Session,
  { namespace, name }: OneOff,
  matches: (task: TaskView) => boolean,
): Promise<TaskView> {
  const { client, signal } = session;
  const startedAt = session.now();
  for (;;) {
    const query = { namespace, service: name };
    const [task] = await client.call("listTasks", { query, signal });
    if (task !== undefined && matches(task)) return throwIfNotStarted(task);
    const service = await client.call("getService", { params: { namespace, name }, signal });
    const reasons = service.pending;
    if (reasons.length > 0 && session.now() - startedAt > pendingTimeoutMs) {
      throw new CliError("not_placeable", formatPending(service));
    }
    await sleep(pollMs, undefined, { signal });
  }
}

function throwIfNotStarted(task: TaskView): TaskView {
  if (task.status !== "failed" || task.exitCode !== null) return task;
  throw new CliError("failed", `${task.name} was not started: ${task.message}`);
}

function formatPending({ name, pending }: ServiceView): string {
  return `${name} cannot start now:\n${pending.map((reason) => `  ${reason}`).join("\n")}`;
}

async function removeQuietly(session: Session, params: OneOff): Promise<void> {
  // Use a separate signal, so that this also works after Ctrl-C.
  const signal = timeoutSignal(10_000);
  try {
    const query = { queue: "false" } as const;
    await session.client.call("removeService", { params, query, signal });
  } catch (error) {
    if (codeOf(error) === "not_found") return;
    session.note(`${params.name} could not be removed: ${messageOf(error)}\n`);
  }
}
