import { formatAgeCell, listQueueChanges } from "../../model/index.ts";
import { changeCommand } from "../key-commands.ts";
import { quiet, span } from "../line.ts";
import { row, type ScreenContent } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";
import { table } from "../table.ts";

/** The screen of the changes that the serving node has queued until there is a quorum. */
export function queueScreen({
  mirror,
  screenState,
  width,
  nowMs,
  qualifyCommands,
}: ScreenContext): ScreenContent {
  if (mirror.queuedChanges.all.length === 0) return { rows: [row(quiet("No queued changes."))] };
  const rows = table(mirror.queuedChanges.all, {
    width,
    widths: screenState.widthsOf("queue"),
    columns: [
      { heading: "NO", side: "right", cell: ({ number }) => [span(String(number))] },
      { heading: "CHANGE", minWidth: 24, cell: ({ change }) => [span(change)] },
      { heading: "BY", dropOrder: 1, cell: ({ author }) => [quiet(author)] },
      {
        heading: "AGE",
        side: "right",
        cell: ({ takenAt }) => [span(formatAgeCell(takenAt, nowMs))],
      },
      {
        heading: "STATE",
        minWidth: 24,
        cell: ({ message, state }) => [
          span(qualifyCommands(message), state === "refused" ? "broken" : "plain"),
        ],
      },
    ],
    rowOptions: (queued) => ({
      key: queued.id,
      commands: () => listQueueChanges(queued).map(changeCommand),
    }),
  });
  return { rows };
}
