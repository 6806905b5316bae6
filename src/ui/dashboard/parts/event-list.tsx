import type { EventView } from "../../../api/contract/index.ts";
import { formatLocalTime } from "../../../lib/time-text.ts";
import { objectName, placeOfObject } from "../../model/index.ts";
import { addressOf } from "../address.ts";
import { usePage } from "../page.ts";
import { Name, Nothing } from "./bits.tsx";
import { useDrawn } from "./drawn.tsx";
import { useWindow } from "./window.ts";

type EventsProps = { readonly events: readonly EventView[] };

/** A virtualized list of events. Each timestamp links to the service's state at that time. */
export function EventList({ events }: EventsProps) {
  const nowMs = usePage().live.now();
  const { holder, shown, first, before, after } = useWindow<EventView, HTMLOListElement>(events, {
    leastPx: 33,
  });
  if (events.length === 0) return <Nothing>None.</Nothing>;
  return (
    <div class="events">
      <ol ref={holder} style={{ paddingTop: before, paddingBottom: after }}>
        {shown.map((event, at) => (
          <li key={event.id} aria-posinset={first + at + 1} aria-setsize={events.length} data-row>
            <Told event={event} text={event.message} when={formatLocalTime(event.time, nowMs)} />
          </li>
        ))}
      </ol>
    </div>
  );
}

/** A short event list for a narrow column. */
export function BriefEvents({ events }: EventsProps) {
  const nowMs = usePage().live.now();
  const drawn = useDrawn(
    events,
    // Re-render every minute, because old timestamps gain a date.
    () => [Math.floor(nowMs / 60_000)],
    (event) => {
      const text = inShort(event.message);
      return (
        <li title={text === event.message ? undefined : event.message} data-row>
          <Told event={event} text={text} when={formatLocalTime(event.time, nowMs)} />
        </li>
      );
    },
  );
  return events.length === 0 ? <Nothing>None.</Nothing> : <ol class="brief">{drawn}</ol>;
}

/** About three lines of a narrow column. */
const mostBrief = 150;

/** Truncates at a word boundary, if there is one near the limit. */
function inShort(message: string): string {
  if (message.length <= mostBrief) return message;
  return `${message.slice(0, mostBrief).replace(/\s\S{0,20}$|\p{Surrogate}$/u, "")}…`;
}

type ToldProps = { readonly event: EventView; readonly text: string; readonly when: string };

/** Uses plain elements, since nested components add to the cost of every new event. */
function Told({ event, text, when }: ToldProps) {
  const { object, time, type, reason } = event;
  const place = placeOfObject(object);
  const clock = <time dateTime={time}>{when}</time>;
  return (
    <>
      <a href={addressOf(place)} class="object">
        <Name of={objectName(object)} />
      </a>
      {"service" in place ? (
        <a href={addressOf({ kind: "why", service: place.service, at: time })} class="when">
          {clock}
        </a>
      ) : (
        <span class="when">{clock}</span>
      )}
      <span class={type === "Warning" ? "reason warning" : "reason quiet"}>{` ${reason}`}</span>
      <p>{text}</p>
    </>
  );
}

const mostLately = 6;
const routine = new Set(["Placed", "Started", "Healthy", "Stopping", "Stopped"]);

/** Picks the first few events that are not routine, one per object and reason. */
export function notable(events: readonly EventView[]): readonly EventView[] {
  const hasOthers = events.some(({ reason }) => !routine.has(reason));
  const found: EventView[] = [];
  for (const event of events) {
    const { object, reason } = event;
    if (hasOthers && routine.has(reason)) continue;
    if (found.some((each) => each.object === object && each.reason === reason)) continue;
    if (found.push(event) === mostLately) break;
  }
  return found;
}
