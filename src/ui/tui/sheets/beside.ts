import { widthsBeside } from "../body.ts";
import type { Row, Sheet } from "../sheet.ts";
import type { Scene } from "../visit.ts";

/** Lays out a main part and a side panel: side by side on a wide terminal, otherwise stacked. */
export function beside(
  scene: Scene,
  main: (scene: Scene) => Sheet,
  side: (scene: Scene) => readonly Row[],
): Sheet {
  const widths = widthsBeside(scene.width);
  const sheet = main({ ...scene, width: widths?.main ?? scene.width });
  if (widths === undefined) return { ...sheet, rows: [...sheet.rows, ...side(scene)] };
  // Drop the blank row that starts the first section.
  return { ...sheet, aside: side({ ...scene, width: widths.aside }).slice(1) };
}
