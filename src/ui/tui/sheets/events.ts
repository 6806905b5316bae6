// The events screen, and the event rows of other screens.

import type { EventView } from "../../../api/contract/index.ts";
import { formatLocalTime } from "../../../lib/time-text.ts";
import { objectName, placeOfObject, searched } from "../../model/index.ts";
import { quiet, span } from "../line.ts";
import { leadsTo } from "../offers.ts";
import { answered, type Offer, type Row, type Sheet, sentence } from "../sheet.ts";
import { table } from "../table.ts";
import type { Scene } from "../visit.ts";

const mostEvents = 2_000;

export function eventRows(
  events: readonly EventView[],
  { visit, nowMs, width }: Scene,
): readonly Row[] {
  const tone = ({ type }: EventView) => (type === "Warning" ? "warning" : "plain");
  return table(events, {
    width,
    widths: visit.widthsOf("events"),
    columns: [
      { heading: "TIME", cell: ({ time }) => [quiet(formatLocalTime(time, nowMs))] },
      { heading: "OBJECT", least: 18, cell: ({ object }) => [span(objectName(object))] },
      { heading: "REASON", spare: 1, cell: (event) => [span(event.reason, tone(event))] },
      { heading: "MESSAGE", least: 26, cell: (event) => [span(event.message, tone(event))] },
    ],
    about: (event) => ({ key: `event ${event.id}`, offers: () => offersOf(event) }),
  });
}

function offersOf({ object, time }: EventView): readonly Offer[] {
  const place = placeOfObject(object);
  if (!("service" in place)) return [leadsTo("open", place)];
  const { service } = place;
  const task = place.kind === "task" ? { task: place.name } : {};
  return [
    leadsTo("open", place),
    {
      verb: "why",
      label: "state at that time",
      stop: { kind: "why", service, ...task, at: time },
    },
    leadsTo("logs", { kind: "logs", objects: [service] }),
  ];
}

/** The latest events of one object, without headings. */
export function latelyRows(object: string, scene: Scene): readonly Row[] {
  return briefRows(scene.visit.feeds.events(object, 8)?.value?.all ?? [], scene);
}

export function briefRows(events: readonly EventView[], scene: Scene): readonly Row[] {
  return eventRows(events, scene)
    .slice(1)
    .map(({ heading: _, ...row }) => row);
}

export function missingRows(unreachable: readonly string[], width: number): readonly Row[] {
  const text = `Events of unreachable nodes are missing: ${unreachable.join(", ")}`;
  return unreachable.length === 0 ? [] : sentence(span(text, "warning"), width);
}

export function eventsSheet(object: string | undefined, scene: Scene): Sheet {
  const { visit, width } = scene;
  const polled = visit.feeds.events(object ?? "", mostEvents);
  const all = polled?.value?.all ?? [];
  const shown = visit.kept(all, searched.event, ({ type }) => type === "Warning");
  return {
    rows: answered(polled, width, ({ unreachable }) => [
      ...missingRows(unreachable, width),
      ...eventRows(shown, scene),
    ]),
    count: { shown: shown.length, all: all.length },
  };
}
