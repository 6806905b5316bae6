import { splitWidths } from "../body.ts";
import type { Row, ScreenContent } from "../screen-content.ts";
import type { ScreenContext } from "../screen-state.ts";

/** Lays out a main part and a side panel: side by side on a wide terminal, otherwise stacked. */
export function splitLayout(
  context: ScreenContext,
  main: (context: ScreenContext) => ScreenContent,
  side: (context: ScreenContext) => readonly Row[],
): ScreenContent {
  const widths = splitWidths(context.width);
  const screen = main({ ...context, width: widths?.main ?? context.width });
  if (widths === undefined) return { ...screen, rows: [...screen.rows, ...side(context)] };
  // Drop the blank row that starts the first section.
  return { ...screen, aside: side({ ...context, width: widths.aside }).slice(1) };
}
