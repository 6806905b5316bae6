import { widthsBeside } from "../body.ts";
import type { Row, Sheet } from "../sheet.ts";
import type { Scene } from "../visit.ts";

/** Two parts: side by side on a wide terminal, else one below the other. */
export function beside(
  scene: Scene,
  main: (scene: Scene) => Sheet,
  side: (scene: Scene) => readonly Row[],
): Sheet {
  const widths = widthsBeside(scene.width);
  const sheet = main({ ...scene, width: widths?.main ?? scene.width });
  if (widths === undefined) return { ...sheet, rows: [...sheet.rows, ...side(scene)] };
  // Without the gap that its first section begins with.
  return { ...sheet, aside: side({ ...scene, width: widths.aside }).slice(1) };
}
