import { type Verb, verbOf } from "../model/index.ts";
import { placeOf } from "./address.ts";
import { type Page, update } from "./page.ts";
import { perform, type Subject } from "./verbs.ts";

/**
 * Keyboard shortcuts, shared with the terminal UI. They act on the focused row, which keeps them
 * consistent with Tab, Enter and screen readers.
 */

/** Left to the browser, for search and scrolling. */
export const browsersOwn = ["ctrl-f", "ctrl-b", "pagedown", "pageup"];

const names: Readonly<Record<string, string>> = {
  " ": "space",
  Escape: "esc",
  ArrowDown: "down",
  ArrowUp: "up",
};

export function onKey(page: Page, event: KeyboardEvent): void {
  const { place, overlay, hasShortcuts } = page.screen.get();
  const target = event.target as HTMLElement;
  const key = nameOf(event);
  if (overlay !== undefined || key === undefined || target.closest(".shell")) return;
  const isTyping = target.matches("input:not([type=checkbox]), select");
  if (isTyping && !(target.id === "filter" && (key === "esc" || key === "down"))) return;
  const row = target.closest("[data-row]") ?? undefined;
  const isNative =
    (key === "space" && (row === undefined || !target.matches("a"))) ||
    (/^(home|end)$/.test(key) && target.matches(".log")) ||
    (/^(up|down)$/.test(key) && row === undefined && !isTyping);
  const verb = (hasShortcuts || key.length > 1) && !isNative ? verbOf(key, place) : undefined;
  if (verb === undefined || browsersOwn.includes(key)) return;
  if (move(page, verb, row) || perform(page, verb, subjectOf(row) ?? place)) event.preventDefault();
}

function nameOf(event: KeyboardEvent): string | undefined {
  const { key, ctrlKey, altKey, metaKey } = event;
  // Many layouts type symbols with AltGr, which some systems report as Ctrl+Alt.
  if (event.getModifierState("AltGraph")) return key;
  if (altKey || metaKey) return undefined;
  return (ctrlKey ? "ctrl-" : "") + (names[key] ?? (key.length > 1 ? key.toLowerCase() : key));
}

function subjectOf(row: Element | undefined): Subject | undefined {
  const waiting = row?.getAttribute("data-queued");
  if (waiting) return Number(waiting);
  const address = row?.querySelector("a")?.hash;
  return address === undefined ? undefined : placeOf(address);
}

function move(page: Page, verb: Verb, row: Element | undefined): boolean {
  const log = document.querySelector(".full-height .log");
  switch (verb) {
    case "down":
    case "up":
      if (log === null) step(row, verb === "down" ? 1 : -1);
      else log.scrollBy(0, verb === "down" ? 60 : -60);
      return true;
    case "first":
    case "last":
      if (log === null) void toEnd(verb === "last");
      else log.scrollTo(0, verb === "last" ? log.scrollHeight : 0);
      return true;
    case "filter":
      document.getElementById("filter")?.focus();
      return true;
    case "back":
      back(page);
      return true;
    default:
      return false;
  }
}

function rows(): readonly Element[] {
  return [...document.querySelectorAll("main [data-row]")];
}

function focus(row: Element | undefined): void {
  row?.querySelector<HTMLElement>("a, button")?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: "nearest" });
}

function step(from: Element | undefined, by: number): void {
  const all = rows();
  const firstSeen = () => all.find((row) => row.getBoundingClientRect().top > 48);
  focus(from === undefined ? firstSeen() : all[all.indexOf(from) + by]);
}

/** A long list is virtualized, so its end is in the DOM only after scrolling there. */
async function toEnd(isLast: boolean): Promise<void> {
  for (let frames = 0; frames < 4; frames += 1) {
    scrollTo(0, isLast ? document.body.scrollHeight : 0);
    await new Promise(requestAnimationFrame);
  }
  focus(rows().at(isLast ? -1 : 0));
}

/** Clears filters and the selection first, and navigates back only if there are none. */
function back(page: Page): void {
  const { filter, isProblemsOnly, chosen, place } = page.screen.get();
  const isTyping = document.activeElement?.id === "filter";
  if (isTyping) focusView();
  if (isTyping || filter !== "" || isProblemsOnly || chosen.length > 0) {
    update(page, { filter: "", isProblemsOnly: false, chosen: [] });
  } else if (history.state === "inner") history.back();
  else if (place.kind !== "overview") page.go({ kind: "overview" });
}

/** Focuses the main content, for when the focused element has been removed. */
export function focusView(): void {
  document.querySelector("main")?.focus({ preventScroll: true });
}
