/** Restores the focus to the row from which the user left a list. */

const maxScreens = 50;
/** Rows appear only after the browser has scrolled or the daemon has responded. */
const maxFrames = 30;

/** Maps a screen's URL to the URL of its last focused row. */
const lastRows = new Map<string, string>();

export function rememberFocusedRow(focused: Element): void {
  const link = focused.closest("main [data-row]")?.querySelector("a");
  if (!link) return;
  lastRows.delete(location.hash);
  lastRows.set(location.hash, link.hash);
  const [oldest = ""] = lastRows.keys();
  if (lastRows.size > maxScreens) lastRows.delete(oldest);
}

/** Gives up if the user navigates or moves the focus meanwhile. */
export async function restoreRowFocus(): Promise<void> {
  const { hash } = location;
  const rowUrl = lastRows.get(hash);
  for (let frames = 0; rowUrl !== undefined && frames < maxFrames; frames += 1) {
    await new Promise(requestAnimationFrame);
    if (location.hash !== hash || !document.activeElement?.matches("body, main")) return;
    const rows = [...document.querySelectorAll("main [data-row]")];
    const link = rows.map((row) => row.querySelector("a")).find((each) => each?.hash === rowUrl);
    if (link) return link.focus({ preventScroll: true });
  }
}
