import type { EventView } from "../../api/index.ts";
import { clockText, objectName, type Place, placeOfObject } from "../../views/index.ts";
import { usePage } from "../page.ts";
import { Link, Name, Nothing, Time } from "./bits.tsx";
import { useDrawn } from "./drawn.tsx";
import { useWindow } from "./window.ts";

type EventsProps = { readonly events: readonly EventView[] };

/** In the order given. A time leads to what was decided then. */
export function EventList({ events }: EventsProps) {
  const { holder, shown, first, before, after } = useWindow<EventView, HTMLOListElement>(events, {
    leastPx: 33,
  });
  if (events.length === 0) return <Nothing>None.</Nothing>;
  return (
    <div class="events">
      <ol ref={holder} style={{ paddingTop: before, paddingBottom: after }}>
        {shown.map((event, at) => (
          <li key={event.id} aria-posinset={first + at + 1} aria-setsize={events.length} data-row>
            <Told event={event} text={event.message} />
          </li>
        ))}
      </ol>
    </div>
  );
}

/** A few, in a narrow column. */
export function BriefEvents({ events }: EventsProps) {
  const { live } = usePage();
  const drawn = useDrawn(
    events,
    // A time gets its date once it is long past.
    ({ time }) => [clockText(time, live.now())],
    (event) => {
      const text = inShort(event.message);
      return (
        <li title={text === event.message ? undefined : event.message} data-row>
          <Told event={event} text={text} />
        </li>
      );
    },
  );
  return events.length === 0 ? <Nothing>None.</Nothing> : <ol class="brief">{drawn}</ol>;
}

/** About three lines of a narrow column. */
const mostBrief = 150;

/** Cut after a word, where there is one near the end. */
function inShort(message: string): string {
  if (message.length <= mostBrief) return message;
  return `${message.slice(0, mostBrief).replace(/\s\S{0,20}$|\p{Surrogate}$/u, "")}…`;
}

function Told({ event, text }: { readonly event: EventView; readonly text: string }) {
  const then = thenOf(event);
  const time = <Time of={event.time} />;
  return (
    <>
      <Link to={placeOfObject(event.object)} class="object">
        <Name of={objectName(event.object)} />
      </Link>
      {then ? (
        <Link to={then} class="when">
          {time}
        </Link>
      ) : (
        <span class="when">{time}</span>
      )}{" "}
      <span class={event.type === "Warning" ? "reason warning" : "reason quiet"}>
        {event.reason}
      </span>
      <p>{text}</p>
    </>
  );
}

function thenOf({ object, time }: EventView): Place | undefined {
  const place = placeOfObject(object);
  return "service" in place ? { kind: "why", service: place.service, at: time } : undefined;
}

const mostLately = 6;
const routine = new Set(["Placed", "Started", "Healthy", "Stopping", "Stopped"]);

/** The first few that say more than that a task has started as it should; each kind once. */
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
