/** Restores the focus to the row from which the user left a list. */

const mostViews = 50;
/** Rows appear only after the browser has scrolled or the daemon has responded. */
const mostFrames = 30;

/** Maps a screen's URL to the URL of its last focused row. */
const left = new Map<string, string>();

export function noteRow(focused: Element): void {
  const link = focused.closest("main [data-row]")?.querySelector("a");
  if (!link) return;
  left.delete(location.hash);
  left.set(location.hash, link.hash);
  const [oldest = ""] = left.keys();
  if (left.size > mostViews) left.delete(oldest);
}

/** Gives up if the user navigates or moves the focus meanwhile. */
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
