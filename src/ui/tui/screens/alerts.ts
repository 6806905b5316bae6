import type { AlertView } from "../../../api/contract/index.ts";
import { formatAgeCell, objectName } from "../../model/index.ts";
import { severityMark } from "../glyphs.ts";
import { alertKeyCommand, formatKeyHint, objectKeyCommands } from "../key-commands.ts";
import { blank, bold, quiet, type Span, span, wrapHanging } from "../line.ts";
import { type KeyCommand, type Row, toRows } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";

/** Renders alerts with their cause, remedy, and suggested keys or commands. */
export function alertRows(all: readonly AlertView[], context: ScreenContext): readonly Row[] {
  const { mirror, nowMs, width, qualifyCommands } = context;
  return all.flatMap((alert): readonly Row[] => {
    const { id, object, severity, since, cause, remedy } = alert;
    const { commands, cliLines } = bindActions(alert, context);
    const below = (text: Span) => wrapHanging([blank(2)], text, width);
    const head = [severityMark(severity), blank(1), bold(objectName(object), severity)];
    // Keys are shown only on the selected alert, since they act only on that one.
    const help = (isSelected: boolean) =>
      commands.flatMap((command) => [
        blank(3),
        ...formatKeyHint(command).slice(isSelected ? 0 : 1),
      ]);
    const rowOptions = {
      key: `alert ${id}`,
      commands: () => [...commands, ...objectKeyCommands(object, mirror)],
    };
    const lines = [
      ...below(span(qualifyCommands(cause))),
      ...(remedy === "" ? [] : below(quiet(qualifyCommands(remedy)))),
      ...cliLines.flatMap((command) => below(quiet(qualifyCommands(command)))),
    ];
    const age = quiet(`  for ${formatAgeCell(since, nowMs)}`);
    return [
      { ...rowOptions, draw: (isSelected) => [...head, age, ...help(isSelected)] },
      ...toRows(lines, rowOptions),
    ];
  });
}

/**
 * Binds each action to a key if possible. Otherwise shows its CLI command, unless the remedy has
 * it.
 */
function bindActions({ actions, remedy }: AlertView, { allows, screenState }: ScreenContext) {
  const commands: KeyCommand[] = [];
  const cliLines: string[] = [];
  for (const action of actions) {
    const command = alertKeyCommand(action);
    if (command && screenState.isAt(command)) continue;
    if (command && allows(command) && !commands.some(({ action }) => action === command.action))
      commands.push(command);
    else if (!remedy.includes(action.command)) cliLines.push(`${action.label}: ${action.command}`);
  }
  return { commands, cliLines };
}
