import type { EventView } from "../../api/index.ts";
import { objectName, type Place, placeOfObject } from "../../views/index.ts";
import { Link, Name, Nothing, Time } from "./bits.tsx";
import { useWindow } from "./window.ts";

/** In the order given. A time leads to what was decided then. */
export function EventList(props: {
  readonly events: readonly EventView[];
  readonly isBrief?: boolean;
}) {
  const { isBrief } = props;
  const events = isBrief ? notable(props.events) : props.events;
  const { holder, shown, first, before, after } = useWindow<EventView, HTMLOListElement>(events, {
    leastPx: 33,
  });
  if (events.length === 0) return <Nothing>None.</Nothing>;
  return (
    <div class={isBrief ? "events brief" : "events"}>
      <ol ref={holder} style={{ paddingTop: before, paddingBottom: after }}>
        {shown.map((event, at) => {
          const then = thenOf(event);
          const time = <Time of={event.time} />;
          return (
            <li key={event.id} aria-posinset={first + at + 1} aria-setsize={events.length} data-row>
              <Link to={placeOfObject(event.object)} class="object">
                <Name of={objectName(event.object)} />
              </Link>
              <span class="when">{then ? <Link to={then}>{time}</Link> : time}</span>
              <span class={event.type === "Warning" ? "reason warning" : "reason quiet"}>
                {event.type === "Warning" && <span class="unseen">Warning: </span>}
                {event.reason}
              </span>
              <p title={isBrief ? event.message : undefined}>{event.message}</p>
            </li>
          );
        })}
      </ol>
    </div>
  );
}

function thenOf({ object, time }: EventView): Place | undefined {
  const place = placeOfObject(object);
  return "service" in place ? { kind: "why", service: place.service, at: time } : undefined;
}

const mostLately = 6;

/** The first few that say more than that a task has started as it should; each kind once. */
function notable(events: readonly EventView[]): readonly EventView[] {
  const isRoutine = ({ reason }: EventView) =>
    /^(Placed|Started|Healthy|Stopping|Stopped)$/.test(reason);
  const others = events.filter((event) => !isRoutine(event));
  const kinds = Map.groupBy(
    others.length > 0 ? others : events,
    (it) => `${it.object} ${it.reason}`,
  );
  return [...kinds.values()].slice(0, mostLately).flatMap((same) => same.slice(0, 1));
}
