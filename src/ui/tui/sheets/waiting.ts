import { ageText, changesOfWaiting } from "../../model/index.ts";
import { quiet, span } from "../line.ts";
import { asksFor } from "../offers.ts";
import { row, type Sheet } from "../sheet.ts";
import { table } from "../table.ts";
import type { Scene } from "../visit.ts";

/** The screen of the changes that the serving node has queued until there is a quorum. */
export function waitingSheet({ mirror, visit, width, nowMs }: Scene): Sheet {
  if (mirror.intents.all.length === 0) return { rows: [row(quiet("No queued changes."))] };
  const rows = table(mirror.intents.all, {
    width,
    widths: visit.widthsOf("waiting"),
    columns: [
      { heading: "NO", side: "right", cell: ({ number }) => [span(String(number))] },
      { heading: "CHANGE", least: 24, cell: ({ change }) => [span(change)] },
      { heading: "BY", spare: 1, cell: ({ author }) => [quiet(author)] },
      { heading: "AGE", side: "right", cell: ({ takenAt }) => [span(ageText(takenAt, nowMs))] },
      {
        heading: "STATE",
        least: 24,
        cell: ({ message, state }) => [span(message, state === "refused" ? "broken" : "plain")],
      },
    ],
    about: (intent) => ({ key: intent.id, offers: () => changesOfWaiting(intent).map(asksFor) }),
  });
  return { rows };
}
