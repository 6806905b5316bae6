import type { AppliedChanges } from "../../api/contract/index.ts";
import { type ChangeLine, pairChangeLines } from "../../model/reasons/field-change.ts";
import { asUserText } from "../session/qualify-commands.ts";
import { shortImage } from "./table.ts";

/** Formats the effect of a change, one line per service. `hasMore`: the command did something else too. */
export function describeChanges(
  { changes }: AppliedChanges,
  isDryRun: boolean,
  { hasMore = false } = {},
): string {
  if (!changes.some(startsOrChanges)) return hasMore ? "no other changes\n" : "no changes\n";
  const marks = { create: "+", update: "~", none: "=" };
  const lines = changes.map(({ action, namespace, name, details, fields, source }) => {
    const back = source === undefined ? "" : ` (back to revision ${source})`;
    const detail =
      details.length === 0
        ? ""
        : `  ${(action === "create" ? details.map(shortImage) : pairChangeLines(details, fields).map(formatChangeLine)).join(", ")}`;
    return `${marks[action]} ${namespace}/${name}${action === "none" && detail === "" ? "  unchanged" : asUserText(detail)}${back}\n`;
  });
  return lines.join("") + (isDryRun ? "nothing was changed (dry run)\n" : "");
}

/** A service that only runs again has the action `none`, and a detail that says so. */
export function startsOrChanges({ action, details }: AppliedChanges["changes"][number]): boolean {
  return action !== "none" || details.length > 0;
}

/** Shows a diff of the `stopped` field as an action. */
function formatChangeLine({ text, change }: ChangeLine): string {
  if (change?.field !== "stopped" || change.kind === "changed") return text;
  return change.kind === "added" ? "stopping" : "starting again";
}
