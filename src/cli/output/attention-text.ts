import type { Attention } from "../../api/contract/index.ts";
import { age, factsText } from "./table.ts";

/** What needs a person, in the daemon's own words: the page and the terminal show the same. */
export function attentionText(attention: readonly Attention[], nowMs: number): string {
  const count = attention.length;
  if (count === 0) return "Nothing needs you.\n";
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
  return [`${count === 1 ? "1 thing needs" : `${count} things need`} you:\n`, ...things].join("\n");
}
