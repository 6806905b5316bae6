// The logs screen, and the log tail of other screens.

import { namesText, type Verb } from "../../model/index.ts";
import type { Logs, LogsPlace } from "../feeds.ts";
import { quiet, span } from "../line.ts";
import { type LogLook, LogPane } from "../log-pane.ts";
import { type Row, row, rowsOf, type Sheet, sentence } from "../sheet.ts";
import type { Scene } from "../visit.ts";

/** The initial number of lines, divided among the tasks. */
const pastLines = 5_000;

function namesOf({ objects, namespace }: LogsPlace): LogLook["names"] {
  const parts = objects.map((object) => object.split("/"));
  if (parts.length === 1 && parts[0]?.length === 3) return "none";
  const namespaces = new Set(parts.map(([first]) => first));
  return namespaces.size === 1 || namespace !== undefined ? "task" : "namespace";
}

function opened(place: LogsPlace, scene: Scene) {
  const { mirror, visit, width, nowMs } = scene;
  const tasks = place.objects.reduce(
    (sum, object) => sum + Math.max(1, mirror.tasksOf(object).length),
    place.objects.length === 0 ? mirror.tasks.all.length : 0,
  );
  const logs = visit.feeds.logs(place, Math.ceil(pastLines / Math.max(1, tasks)), visit.filter);
  const notes = notesOf(logs, scene);
  const height = Math.max(1, scene.height - notes.length);
  const look: LogLook = { width, height, nowMs, names: namesOf(place), match: visit.filter };
  return { lines: logs.lines, notes, look };
}

function notesOf({ lines, broken }: Logs, { width, typedHere }: Scene): readonly Row[] {
  const missing = `Logs of unreachable nodes are missing: ${namesText(lines.missing)}`;
  return [broken, lines.missing.size > 0 ? missing : undefined].flatMap((text) =>
    text === undefined ? [] : sentence(span(typedHere(text), "warning"), width),
  );
}

/** Returns only the visible rows, since the log pane scrolls instead of the cursor. */
export function logsSheet(place: LogsPlace, scene: Scene): Sheet {
  const { lines, notes, look } = opened(place, scene);
  const nothing = look.match === "" ? "No log lines yet." : `No lines with "${look.match}" yet.`;
  // Unreachable logs are not known to be empty.
  const none = notes.length === 0 ? [row(quiet(nothing))] : [];
  const rows = lines.all.length === 0 ? none : rowsOf(scene.visit.pane.draw(lines, look));
  return { rows: [...notes, ...rows] };
}

/** Returns false if the log pane does not handle the action. */
export function moveInLogs(verb: Verb, scene: Scene): boolean {
  const { stop, pane } = scene.visit;
  if (stop.kind !== "logs") return false;
  const { lines, look } = opened(stop, scene);
  return pane.press(verb, lines, look);
}

/** The last lines of a log, for the bottom of another screen. */
export function lastLines(
  place: LogsPlace,
  height: number,
  { visit, width, nowMs }: Scene,
): readonly Row[] {
  const pane = new LogPane();
  pane.isWrapped = false;
  const { lines } = visit.feeds.logs(place, height);
  return rowsOf(pane.draw(lines, { width, height, nowMs, names: namesOf(place), match: "" }));
}
