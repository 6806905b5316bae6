import { isatty } from "node:tty";
import { taskId } from "../../kernel/index.ts";
import { noteUnreadInput, passExitCode, requireTerminal, runConsole } from "../console.ts";
import { findTask } from "../find-task.ts";
import type { Session } from "../session.ts";
import { variablesOf } from "../variables.ts";

/** `skein exec [-it] SERVICE[/TASK] CMD...` */
export async function exec(
  session: Session,
  name: string,
  command: readonly string[],
  options: {
    readonly interactive?: boolean;
    readonly tty?: boolean;
    readonly terminal?: boolean;
    readonly env?: readonly string[];
    readonly workdir?: string;
    readonly user?: string;
    readonly container?: string;
  },
): Promise<void> {
  const { terminal = true, interactive = false, workdir, user, container } = options;
  const isAtTerminal = [0, 1, 2].every(isatty);
  const tty = terminal && (options.tty ?? isAtTerminal);
  const stdin = interactive || !terminal || (isAtTerminal && options.tty === undefined);
  const environment = variablesOf(options.env ?? [], session);
  if (tty && stdin) requireTerminal(process);
  if (!stdin) noteUnreadInput(session);
  await passExitCode(session, async () => {
    const task = await findTask(session, name);
    return await runConsole(
      session.client,
      {
        ...{
          kind: "exec",
          taskId: taskId(task.id),
          command: [...command],
          environment,
          tty,
          stdin,
        },
        ...(container === undefined ? {} : { container }),
        ...(workdir === undefined ? {} : { workingDirectory: workdir }),
        ...(user === undefined ? {} : { user }),
      },
      { terminal: process, tty, signal: session.signal },
    );
  });
}
