import type { Whoami } from "../../api/contract/index.ts";
import { type KeyAction, keyBindings, mayChange } from "../model/index.ts";
import { navigateCommand } from "./key-commands.ts";
import type { KeyCommand, Row, ScreenContent } from "./screen-content.ts";
import type { ScreenState } from "./screen-state.ts";

/**
 * Decides which key commands are available on a screen, given the selection and the user's role.
 */

export type TuiPermissions = Pick<Whoami, "role"> & { readonly isReadOnly: boolean };
export type Hint = Pick<KeyCommand, "action" | "label">;

/** Returns why a command is not allowed, or undefined if it is. */
export function checkKeyCommand(
  command: KeyCommand,
  permissions: TuiPermissions,
): string | undefined {
  if ("route" in command) return undefined;
  if (permissions.isReadOnly)
    return "This view is read-only. Start it without --read-only to make changes.";
  const isAllowed =
    "change" in command ? mayChange(permissions, command.change) : permissions.role !== "viewer";
  if (!isAllowed)
    return `The ${permissions.role} role does not allow that. Use a token with a higher role.`;
  return "refusal" in command ? command.refusal : undefined;
}

/**
 * Returns one command per key. Marked tasks take precedence over the selected row, and that over
 * the screen.
 */
export function listKeyCommands(
  state: ScreenState,
  screen: ScreenContent,
  selected: Row | undefined,
): readonly KeyCommand[] {
  const objects = [...state.marked];
  const all = [
    ...(objects.length > 0 ? [navigateCommand("logs", { kind: "logs", objects })] : []),
    ...(selected?.commands?.() ?? []),
    ...(screen.commands ?? []),
  ];
  return all
    .filter((command, index) => all.findIndex(({ action }) => action === command.action) === index)
    .filter((command) => !state.isAt(command));
}

const hint = (action: KeyAction, label = keyBindings[action].label): Hint => ({ action, label });

/** Returns the hints for the last line, most useful first. */
export function listKeyHints(
  commands: readonly KeyCommand[],
  state: { readonly isLogs: boolean; readonly isList: boolean; readonly canGoBack: boolean },
): readonly Hint[] {
  const back = state.canGoBack ? [hint("back")] : [];
  if (state.isLogs) {
    const moves = [hint("first", "oldest"), hint("last", "follow")];
    return [hint("filter", "search"), ...moves, hint("wrap"), hint("times"), ...back];
  }
  return [
    ...commands.filter(
      ({ label }, at) => commands.findIndex((each) => each.label === label) === at,
    ),
    ...(state.isList ? [hint("filter")] : []),
    hint("goTo"),
    ...back,
  ];
}
