import { isatty } from "node:tty";
import type { TaskView } from "../../../api/contract/index.ts";
import { taskId } from "../../../lib/index.ts";
import {
  noteUnreadInput,
  passExitCode,
  requireTerminal,
  runExecSession,
} from "../../exec/exec-session.ts";
import type { VariableFlags } from "../../project/variables.ts";
import { parseEnvFlags } from "../../session/env-flags.ts";
import { resolveTaskTarget, selectTask } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";

/** `skein exec [-it] SERVICE[/TASK] CMD...`: runs a command in a task on any node. */
export async function exec(
  session: Session,
  name: string,
  command: readonly string[],
  options: VariableFlags & {
    readonly interactive?: boolean;
    readonly tty?: boolean;
    readonly terminal?: boolean;
    readonly env?: readonly string[];
    readonly workdir?: string;
    readonly user?: string;
    readonly container?: string;
  },
): Promise<void> {
  const { terminal = true, interactive = false, workdir, user } = options;
  const isAtTerminal = [0, 1, 2].every(isatty);
  const stdin = interactive || !terminal || (isAtTerminal && options.tty === undefined);
  const environment = await resolveEnvFlags(session, options.env ?? [], options);
  if (terminal && options.tty && stdin) requireTerminal(process);
  if (!stdin) noteUnreadInput(session);
  await passExitCode(session, async () => {
    const named = await resolveTaskTarget(session, name);
    const task = await selectTask(session, named);
    const container = options.container ?? named.sidecar;
    const tty = terminal && (options.tty ?? (isAtTerminal && (await supportsTty(session, task))));
    return await runExecSession(
      session.client,
      {
        kind: "exec",
        taskId: taskId(task.id),
        command: [...command],
        environment,
        tty,
        stdin,
        ...(container === undefined ? {} : { container }),
        ...(workdir === undefined ? {} : { workingDirectory: workdir }),
        ...(user === undefined ? {} : { user }),
      },
      { terminal: process, tty, signal: session.signal },
    );
  });
}

/** `-e NAME` takes the project's variable. The env files are read only if the shell lacks one. */
async function resolveEnvFlags(session: Session, pairs: readonly string[], flags: VariableFlags) {
  const hasValue = (pair: string) => pair.includes("=") || session.environment[pair] !== undefined;
  if (pairs.every(hasValue)) return parseEnvFlags(pairs, session);
  const { loadProjectVariables } = await import("../../project/variables.ts");
  const { values } = await loadProjectVariables(session, flags);
  return parseEnvFlags(pairs, { environment: values, note: session.note });
}

/** The process runtime has no TTYs. That is an error only if the user requested one. */
async function supportsTty({ client, signal }: Session, { nodeId }: TaskView): Promise<boolean> {
  const { runtime } = await client.call("getNode", { params: { node: nodeId }, signal });
  return runtime.split(" ")[0] !== "process";
}
