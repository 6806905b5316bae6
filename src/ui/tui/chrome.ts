import {
  bindings,
  clusterName,
  crumbsOf,
  type FigureIndex,
  type Live,
  linkText,
  titleOf,
  totalsOf,
  verbs,
} from "../model/index.ts";
import type { Hint } from "./choices.ts";
import { apart, asManyAs, blank, bold, type Line, lengthOf, quiet, said, span } from "./line.ts";
import { hintOf } from "./offers.ts";
import type { Sheet, Stop } from "./sheet.ts";
import type { Visit } from "./visit.ts";

/** The title, breadcrumb and key hint lines around a screen. */

/** Shows the cluster's health. A narrow terminal drops the totals, but never the summary. */
export function titleLine(
  live: Live,
  {
    namespace,
    isReadOnly,
    figures,
  }: {
    readonly namespace: string | undefined;
    readonly isReadOnly: boolean;
    readonly figures: FigureIndex | undefined;
  },
  width: number,
): Line {
  const { text, tone } = titleOf(live, figures);
  const left = [
    bold(clusterName(live.mirror)),
    span(namespace ? ` (only ${namespace})` : ""),
    blank(2),
    bold(text, tone),
    blank(3),
  ];
  const right = [quiet(isReadOnly ? "read-only, " : ""), said(linkText(live))];
  const totals = totalsOf(live.mirror).map(({ figure, what }) => [span(figure), quiet(` ${what}`)]);
  const [worst] = figures?.failing ?? [];
  const failing = worst ? [[span(worst.join(": "), "broken")]] : [];
  const room = width - lengthOf(left) - lengthOf(right) - 2;
  if (room < -3) return left;
  return apart(
    room < 0 ? left.slice(0, -1) : [...left, ...asManyAs([...failing, ...totals], room, 3)],
    right,
    width,
  );
}

/** Shows the breadcrumbs, the active filters and, if they fit, the view shortcuts. */
export function placeLine(visit: Visit, count: Sheet["count"], width: number): Line {
  const { stop, filter, isProblemsOnly, order, chosen } = visit;
  const crumbs = crumbsAt(stop);
  const states = [
    count && count.shown < count.all && quiet(`${count.shown} of ${count.all}`),
    filter !== "" && span(`/${filter}`, "warning"),
    isProblemsOnly && span("problems only", "warning"),
    order !== "byName" && quiet(order === "byCpu" ? "by CPU" : "by memory"),
    chosen.size > 0 && span(`${chosen.size} marked`),
    stop.kind === "logs" &&
      (visit.pane.isFollowing ? quiet("following") : span("paused", "warning")),
  ];
  const left = [
    quiet(
      crumbs
        .slice(0, -1)
        .map((crumb) => `${crumb} › `)
        .join(""),
    ),
    bold(crumbs.at(-1) ?? ""),
    ...states.flatMap((state) => (state ? [blank(2), state] : [])),
  ];
  const views = verbs
    .filter((verb) => bindings[verb].group === "views")
    .map((verb) => [quiet(`${bindings[verb].keys[0]} ${bindings[verb].label}`)]);
  const right = asManyAs(views, width);
  return lengthOf(left) + lengthOf(right) + 2 > width ? left : apart(left, right, width);
}

/** Shows as many key hints as fit, then `? keys`. */
export function keysLine(hints: readonly Hint[], width: number): Line {
  const help = hintOf({ verb: "help", label: bindings.help.label });
  return apart(asManyAs(hints.map(hintOf), width - lengthOf(help) - 2), help, width);
}

export function rule(width: number): Line {
  return [quiet("─".repeat(width))];
}

function crumbsAt(stop: Stop): readonly string[] {
  if (stop.kind === "details") return ["details", stop.object];
  return stop.kind === "keys" ? ["keys"] : crumbsOf(stop);
}
