import type { Alert } from "../../api/contract/index.ts";
import { age, factsText } from "./table.ts";

/** Formats alerts with the daemon's text, which the dashboard and the terminal UI also show. */
export function attentionText(attention: readonly Alert[], nowMs: number): string {
  const count = attention.length;
  if (count === 0) return "No alerts.\n";
  const things = attention.map(({ severity, object, since, cause, remedy, actions }) =>
    factsText(
      [
        [severity, `${object.replace(/^(?:service|node)\//, "")}, for ${age(since, nowMs)}`],
        ["", cause],
        ["", remedy],
        ...actions.map(({ label, command }) => ["", `${label}: ${command}`] as const),
      ],
      12,
    ),
  );
  return [`${count === 1 ? "1 alert" : `${count} alerts`}:\n`, ...things].join("\n");
}
