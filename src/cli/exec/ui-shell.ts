import type { ApiClient } from "../../api/client/client.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { taskId } from "../../lib/index.ts";
import type { Tty } from "../../ui/tui/io/tty.ts";
import type { ShellTarget } from "../../ui/tui/screen-content.ts";
import { makeRaw, runExecSession } from "./exec-session.ts";

const shellCommand = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];
const ctrlC = 0x03;

/** Suspends the terminal UI and opens a shell in a task. Resolves with an error message, if any. */
export async function openShell(
  { title, container, ...target }: ShellTarget,
  {
    client,
    tty,
    signal,
  }: { readonly client: ApiClient; readonly tty: Tty; readonly signal: AbortSignal },
): Promise<string | undefined> {
  return await tty.lend(async (keys) => {
    const { stdin, stdout, stderr } = process;
    stdout.write(escapeControls(`Shell in ${title}. Exit it to return to the UI.\n`));
    const restore = makeRaw(stdin);
    // Until the shell has started, Ctrl-C cancels the wait.
    const cancelled = new AbortController();
    const cancelOnCtrlC = (bytes: Buffer) => bytes.includes(ctrlC) && cancelled.abort();
    stdin.on("data", cancelOnCtrlC);
    let hasTyped = false;
    stdin.once("data", () => {
      hasTyped = true;
    });
    try {
      const end = await runExecSession(
        client,
        {
          kind: "exec",
          taskId: taskId(target.taskId),
          command: shellCommand,
          environment: {},
          tty: true,
          stdin: true,
          ...(container === undefined ? {} : { container }),
        },
        {
          terminal: { stdin: keys, stdout, stderr },
          tty: true,
          signal: AbortSignal.any([signal, cancelled.signal]),
          onStart: () => stdin.off("data", cancelOnCtrlC),
        },
      );
      if (end.kind === "error") return end.message;
      // Once the user has typed something, these exit codes come from their command.
      const isMissing = end.kind === "exited" && [126, 127].includes(end.exitCode) && !hasTyped;
      return isMissing ? `The image of ${title} has no shell.` : undefined;
    } catch (error) {
      if (cancelled.signal.aborted) return undefined;
      throw error;
    } finally {
      stdin.off("data", cancelOnCtrlC);
      restore();
    }
  });
}
