import {
  clusterLabel,
  computeTotals,
  describeConnection,
  keyActions,
  keyBindings,
  listBreadcrumbs,
  type MetricsIndex,
  summarizeHealth,
  type WatchClient,
} from "../model/index.ts";
import type { Hint } from "./available-commands.ts";
import { formatKeyHint } from "./key-commands.ts";
import {
  blank,
  bold,
  joinFitting,
  justify,
  type Line,
  lineWidth,
  phraseSpan,
  quiet,
  span,
} from "./line.ts";
import type { ScreenContent, TuiRoute } from "./screen-content.ts";
import type { ScreenState } from "./screen-state.ts";

/** The title, breadcrumb and key hint lines around a screen. */

/** Shows the cluster's health. A narrow terminal drops the totals, but never the summary. */
export function titleLine(
  live: WatchClient,
  {
    namespace,
    isReadOnly,
    metrics,
  }: {
    readonly namespace: string | undefined;
    readonly isReadOnly: boolean;
    readonly metrics: MetricsIndex | undefined;
  },
  width: number,
): Line {
  const { text, tone } = summarizeHealth(live, metrics);
  const left = [
    bold(clusterLabel(live.mirror)),
    span(namespace ? ` (only ${namespace})` : ""),
    blank(2),
    bold(text, tone),
    blank(3),
  ];
  const right = [quiet(isReadOnly ? "read-only, " : ""), phraseSpan(describeConnection(live))];
  const totals = computeTotals(live.mirror).map(({ value, label }) => [
    span(value),
    quiet(` ${label}`),
  ]);
  const [worst] = metrics?.failing ?? [];
  const failing = worst ? [[span(worst.join(": "), "broken")]] : [];
  const available = width - lineWidth(left) - lineWidth(right) - 2;
  if (available < -3) return left;
  return justify(
    available < 0
      ? left.slice(0, -1)
      : [...left, ...joinFitting([...failing, ...totals], available, 3)],
    right,
    width,
  );
}

/** Shows the breadcrumbs, the active filters and, if they fit, the view shortcuts. */
export function breadcrumbLine(
  screenState: ScreenState,
  count: ScreenContent["count"],
  width: number,
): Line {
  const { route, filter, isProblemsOnly, order, marked } = screenState;
  const crumbs = breadcrumbsFor(route);
  const states = [
    count && count.shown < count.all && quiet(`${count.shown} of ${count.all}`),
    filter !== "" && span(`/${filter}`, "warning"),
    isProblemsOnly && span("problems only", "warning"),
    order !== "byName" && quiet(order === "byCpu" ? "by CPU" : "by memory"),
    marked.size > 0 && span(`${marked.size} marked`),
    route.kind === "logs" &&
      (screenState.pane.isFollowing ? quiet("following") : span("paused", "warning")),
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
  const views = keyActions
    .filter((action) => keyBindings[action].group === "views")
    .map((action) => [quiet(`${keyBindings[action].keys[0]} ${keyBindings[action].label}`)]);
  const right = joinFitting(views, width);
  const space = width - lineWidth(left) - lineWidth(right);
  return space < 2 ? left : [...left, blank(space), ...right];
}

/** Shows as many key hints as fit, then `? keys`. */
export function keysLine(hints: readonly Hint[], width: number): Line {
  const help = formatKeyHint({ action: "help", label: keyBindings.help.label });
  return justify(joinFitting(hints.map(formatKeyHint), width - lineWidth(help) - 2), help, width);
}

export function horizontalRule(width: number): Line {
  return [quiet("─".repeat(width))];
}

function breadcrumbsFor(route: TuiRoute): readonly string[] {
  if (route.kind === "details") return ["details", route.object];
  return route.kind === "keys" ? ["keys"] : listBreadcrumbs(route);
}
