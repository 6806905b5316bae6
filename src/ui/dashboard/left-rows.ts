/** Going back to a list, the keys go on from the row by which it was left. */

const mostViews = 50;
/** Its rows come once the browser has scrolled there, or the daemon has answered. */
const mostFrames = 30;

/** By the address of a view, that of its row. */
const left = new Map<string, string>();

export function noteRow(focused: Element): void {
  const link = focused.closest("main [data-row]")?.querySelector("a");
  if (!link) return;
  left.delete(location.hash);
  left.set(location.hash, link.hash);
  const [oldest = ""] = left.keys();
  if (left.size > mostViews) left.delete(oldest);
}

/** Unless somebody has gone elsewhere meanwhile. */
export async function returnToRow(): Promise<void> {
  const { hash } = location;
  const wanted = left.get(hash);
  for (let frames = 0; wanted !== undefined && frames < mostFrames; frames += 1) {
    await new Promise(requestAnimationFrame);
    if (location.hash !== hash || !document.activeElement?.matches("body, main")) return;
    const rows = [...document.querySelectorAll("main [data-row]")];
    const link = rows.map((row) => row.querySelector("a")).find((each) => each?.hash === wanted);
    if (link) return link.focus({ preventScroll: true });
  }
}
