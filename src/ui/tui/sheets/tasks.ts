// The task list screen, and the task table of other screens.

import type { LiveService, LiveTask } from "../../../api/contract/index.ts";
import {
  ageText,
  cpuUseText,
  type FigureIndex,
  isTaskTroubled,
  logObject,
  searched,
  shownState,
  sizeText,
} from "../../model/index.ts";
import { markOf } from "../glyphs.ts";
import { blank, cutBeforeEnd, type Line, quiet, said, span } from "../line.ts";
import { leadsTo, offersOfService, offersOfTask } from "../offers.ts";
import type { Row, Sheet } from "../sheet.ts";
import { type Column, table } from "../table.ts";
import type { Scene } from "../visit.ts";

/** A service entry stands for its pending tasks, which have no rows of their own. */
type Entry = LiveTask | LiveService;

const isTask = (entry: Entry): entry is LiveTask => "slot" in entry;

/** Applies the filter, and lists pending tasks first. */
export function taskRows(
  of: { readonly services: readonly LiveService[]; readonly tasks: readonly LiveTask[] },
  figures: FigureIndex,
  scene: Scene,
): Required<Pick<Sheet, "rows" | "count">> {
  const { mirror, visit, width } = scene;
  const all: readonly Entry[] = [
    ...of.services.filter(({ unplaced }) => unplaced > 0),
    ...of.tasks,
  ];
  const shown = visit.kept(
    all,
    (entry) => (isTask(entry) ? searched.task(entry, mirror) : `${entry.id} pending`),
    (entry) => !isTask(entry) || isTaskTroubled(entry),
  );
  const rows: readonly Row[] = table(
    visit.sorted(shown, (entry) => figures.ofTask(entry)),
    {
      width,
      widths: visit.widthsOf("tasks"),
      columns: columnsOf(figures, scene),
      about: (entry) =>
        isTask(entry)
          ? { key: entry.id, logs: logObject(entry), offers: () => offersOfTask(entry, mirror) }
          : {
              key: `unplaced ${entry.id}`,
              offers: () => [
                leadsTo("open", { kind: "why", service: entry.id }),
                ...offersOfService(entry.id, mirror),
              ],
            },
    },
  );
  return { rows: all.length === 0 ? [] : rows, count: { shown: shown.length, all: all.length } };
}

function columnsOf(
  figures: FigureIndex,
  { mirror, nowMs, visit }: Scene,
): readonly Column<Entry>[] {
  const { kind } = visit.stop;
  const stateOf = (task: LiveTask) => shownState(task, mirror);
  const placed = (text: (task: LiveTask) => string) => (entry: Entry) =>
    isTask(entry) ? [span(text(entry), entry.desired === "stopped" ? "quiet" : "plain")] : [];
  const name = (entry: Entry): Line => [
    markOf(isTask(entry) ? stateOf(entry).mark : "pending"),
    kind === "service" ? blank(1) : quiet(` ${entry.namespace}/`),
    // The slot number is its own span, so that truncation keeps it.
    ...(isTask(entry) ? entry.name.split(/(?=\.)/) : [entry.name, ` (${entry.unplaced})`]).map(
      (part) => span(part),
    ),
  ];
  const why = (entry: Entry): Line => {
    if (isTask(entry))
      return [span(entry.message, stateOf(entry).tone === "broken" ? "plain" : "quiet")];
    const causes = mirror.attentionOf(`service/${entry.id}`);
    // The service screen already shows the alert above.
    const told = causes.find(({ reason }) => reason === "no_place") ?? causes[0];
    return told === undefined || kind === "service" ? [] : [span(told.cause)];
  };
  return [
    { heading: "  TASK", cell: name, cut: cutBeforeEnd },
    {
      heading: "STATE",
      cell: (each) => [isTask(each) ? said(stateOf(each)) : span("pending", "broken")],
    },
    { heading: "NODE", spare: 6, cell: placed(({ node }) => (kind === "machine" ? "" : node)) },
    { heading: "REV", spare: 1, side: "right", cell: placed(({ revision }) => String(revision)) },
    {
      heading: "AGE",
      spare: 4,
      side: "right",
      cell: placed((task) => ageText(task.createdAt, nowMs)),
    },
    {
      heading: "RESTARTS",
      spare: 5,
      side: "right",
      cell: placed(({ restarts }) => String(restarts || "")),
    },
    {
      heading: "CPU",
      spare: 3,
      side: "right",
      cell: placed((task) => cpuUseText(figures.ofTask(task)?.cpuMillis)),
    },
    {
      heading: "MEMORY",
      spare: 2,
      side: "right",
      cell: placed((task) => sizeText(figures.ofTask(task)?.memoryBytes)),
    },
    { heading: "WHY", least: 18, cell: why },
  ];
}

export function tasksSheet(namespace: string | undefined, scene: Scene): Sheet {
  const { mirror, visit } = scene;
  const within = <T extends Entry>(all: readonly T[]) =>
    namespace === undefined ? all : all.filter((each) => each.namespace === namespace);
  return taskRows(
    { services: within(mirror.services.all), tasks: within(mirror.tasks.all) },
    visit.feeds.figures({ of: ["tasks"], namespace }),
    scene,
  );
}
