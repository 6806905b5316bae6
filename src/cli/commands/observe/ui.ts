import { constants } from "node:os";
import { isatty } from "node:tty";
import { systemClock } from "../../../lib/io/system.ts";
import { Tty } from "../../../ui/tui/io/tty.ts";
import { runTui } from "../../../ui/tui/run.ts";
import type { CliReport } from "../../../ui/tui/screen-state.ts";
import { CliError } from "../../session/cli-error.ts";
import { qualifyCommands, type TargetFlags } from "../../session/qualify-commands.ts";
import type { Session } from "../../session/session.ts";

/** `skein ui [SCREEN]`: runs the terminal UI. */
export async function ui(
  session: Session,
  screen: readonly string[],
  { readOnly = false, ...targetFlags }: TargetFlags & { readonly readOnly?: boolean },
): Promise<void> {
  if (!isatty(0) || !isatty(1) || session.environment["TERM"] === "dumb") {
    throw new CliError(
      "usage",
      "The terminal UI needs a terminal; over SSH, request one with -t. For text output: skein status",
    );
  }
  const { client, namespace } = session;
  const tty = new Tty();
  try {
    await runTui({
      client,
      namespace,
      clock: systemClock,
      display: tty,
      isReadOnly: readOnly,
      start: screen.join(" "),
      qualifyCommands: (text) => qualifyCommands(text, targetFlags),
      report: (report, signal) => captureReport(report, { ...session, signal }),
      shell: async (target, signal) =>
        (await import("../../exec/ui-shell.ts")).openShell(target, { client, tty, signal }),
      signal: AbortSignal.any([session.signal, tty.ended]),
    });
  } finally {
    await tty.close();
  }
  const endedBy = session.signal.aborted ? "SIGINT" : tty.endedBy;
  if (endedBy !== undefined) session.setExitCode(128 + constants.signals[endedBy]);
}

/** Captures the output of `inspect`, `why --at` or `doctor`. */
async function captureReport(report: CliReport, outer: Session): Promise<string> {
  let printed = "";
  const print = (text: string) => {
    printed += text;
  };
  const session: Session = {
    ...outer,
    output: "table",
    print,
    note: print,
    setExitCode: () => undefined,
  };
  if (report.kind === "doctor") await (await import("./doctor.ts")).doctor(session);
  else if (report.kind === "then") {
    await (await import("./why-at.ts")).whyAt(session, report.object, report.at);
  } else await (await import("./inspect.ts")).inspect(session, report.object);
  return printed;
}
