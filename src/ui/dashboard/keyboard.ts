import { findKeyAction, type KeyAction } from "../model/index.ts";
import { type ActionTarget, performAction } from "./actions.ts";
import { type Dashboard, updateUi } from "./context.ts";
import { parseRouteUrl } from "./route-url.ts";

/**
 * Keyboard shortcuts, shared with the terminal UI. They act on the focused row, which keeps them
 * consistent with Tab, Enter and screen readers.
 */

/** Left to the browser, for search and scrolling. */
export const browserKeys = ["ctrl-f", "ctrl-b", "pagedown", "pageup"];

const keyNames: Readonly<Record<string, string>> = {
  " ": "space",
  Escape: "esc",
  ArrowDown: "down",
  ArrowUp: "up",
};

export function onKey(dashboard: Dashboard, event: KeyboardEvent): void {
  const { route, overlay, hasShortcuts } = dashboard.uiState.get();
  const target = event.target as HTMLElement;
  const key = toKeyName(event);
  if (overlay !== undefined || key === undefined || target.closest(".shell")) return;
  const isTyping = target.matches("input:not([type=checkbox]), select");
  if (isTyping && !(target.id === "filter" && (key === "esc" || key === "down"))) return;
  const row = target.closest("[data-row]") ?? undefined;
  const isNative =
    (key === "space" && (row === undefined || !target.matches("a"))) ||
    (/^(home|end)$/.test(key) && target.matches(".log")) ||
    (/^(up|down)$/.test(key) && row === undefined && !isTyping);
  const action =
    (hasShortcuts || key.length > 1) && !isNative ? findKeyAction(key, route) : undefined;
  if (action === undefined || browserKeys.includes(key)) return;
  if (move(dashboard, action, row) || performAction(dashboard, action, findRowTarget(row) ?? route))
    event.preventDefault();
}

function toKeyName(event: KeyboardEvent): string | undefined {
  const { key, ctrlKey, altKey, metaKey } = event;
  // Many layouts type symbols with AltGr, which some systems report as Ctrl+Alt.
  if (event.getModifierState("AltGraph")) return key;
  if (altKey || metaKey) return undefined;
  return (ctrlKey ? "ctrl-" : "") + (keyNames[key] ?? (key.length > 1 ? key.toLowerCase() : key));
}

function findRowTarget(row: Element | undefined): ActionTarget | undefined {
  const queued = row?.getAttribute("data-queued");
  if (queued) return Number(queued);
  const url = row?.querySelector("a")?.hash;
  return url === undefined ? undefined : parseRouteUrl(url);
}

function move(dashboard: Dashboard, action: KeyAction, row: Element | undefined): boolean {
  const log = document.querySelector(".full-height .log");
  switch (action) {
    case "down":
    case "up":
      if (log === null) step(row, action === "down" ? 1 : -1);
      else log.scrollBy(0, action === "down" ? 60 : -60);
      return true;
    case "first":
    case "last":
      if (log === null) void scrollToEnd(action === "last");
      else log.scrollTo(0, action === "last" ? log.scrollHeight : 0);
      return true;
    case "filter":
      document.getElementById("filter")?.focus();
      return true;
    case "back":
      back(dashboard);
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
  const firstVisible = () => all.find((row) => row.getBoundingClientRect().top > 48);
  focus(from === undefined ? firstVisible() : all[all.indexOf(from) + by]);
}

/** A long list is virtualized, so its end is in the DOM only after scrolling there. */
async function scrollToEnd(isLast: boolean): Promise<void> {
  for (let frames = 0; frames < 4; frames += 1) {
    scrollTo(0, isLast ? document.body.scrollHeight : 0);
    await new Promise(requestAnimationFrame);
  }
  focus(rows().at(isLast ? -1 : 0));
}

/** Clears filters and the selection first, and navigates back only if there are none. */
function back(dashboard: Dashboard): void {
  const { filter, isProblemsOnly, selected, route } = dashboard.uiState.get();
  const isTyping = document.activeElement?.id === "filter";
  if (isTyping) focusView();
  if (isTyping || filter !== "" || isProblemsOnly || selected.length > 0) {
    updateUi(dashboard, { filter: "", isProblemsOnly: false, selected: [] });
  } else if (history.state === "inner") history.back();
  else if (route.kind !== "overview") dashboard.navigate({ kind: "overview" });
}

/** Focuses the main content, for when the focused element has been removed. */
export function focusView(): void {
  document.querySelector("main")?.focus({ preventScroll: true });
}
