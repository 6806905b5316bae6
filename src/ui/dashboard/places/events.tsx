// The events screen: a live, filterable list for the cluster or one object.

import { useMemo, useState } from "preact/hooks";
import type { EventView } from "../../../api/contract/index.ts";
import { messageOf, pluralize } from "../../../lib/index.ts";
import { formatIsoTime } from "../../../lib/time-text.ts";
import { keepTrying, newestFirst, searched } from "../../model/index.ts";
import { useWhileSeen } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Link, Nothing, Silent } from "../parts/bits.tsx";
import { EventList } from "../parts/event-list.tsx";
import { Heading } from "../parts/heading.tsx";
import { ListTools, narrowed } from "../parts/table.tsx";

const mostEvents = 1_000;

const spans = { "All time": 0, "Last 15 minutes": 15, "Last hour": 60, "Last day": 1_440 };

type Told = {
  readonly events: readonly EventView[];
  readonly unreachable: readonly string[];
  readonly broken?: string;
};

export function Events({ object }: { readonly object: string | undefined }) {
  const screen = usePage().screen.get();
  const [minutes, setMinutes] = useState(0);
  const told = useEvents(object ?? "", minutes, screen.isProblemsOnly);
  const events = useMemo(() => {
    const how = { textOf: searched.event, isTroubled: () => true };
    return narrowed(told?.events ?? [], screen, how);
  }, [told, screen]);
  const isCut = told?.events.length === mostEvents;
  return (
    <>
      <Heading
        title={object ? `Events of ${object}` : "Events"}
        line={
          <>
            <span>
              {pluralize(events.length, "event")}
              {isCut && ` of the newest ${mostEvents}`}
            </span>
            <span>Select a timestamp to see the service at that time</span>
            {object && <Link to={{ kind: "events" }}>All events</Link>}
          </>
        }
      >
        <ListTools>
          <select
            aria-label="Since"
            onChange={(event) => setMinutes(Number(event.currentTarget.value))}
          >
            {Object.entries(spans).map(([label, value]) => (
              <option key={label} value={value}>
                {label}
              </option>
            ))}
          </select>
        </ListTools>
      </Heading>
      {told?.broken && <p class="warning note">{told.broken}</p>}
      <Silent nodes={told?.unreachable ?? []} />
      {told === undefined ? <Nothing isAsking /> : <EventList events={events} />}
    </>
  );
}

/** Follows events, newest first. Each connection starts with the stored events. */
function useEvents(object: string, minutes: number, isProblemsOnly: boolean): Told | undefined {
  const { client, live } = usePage();
  const [told, setTold] = useState<Told>();
  useWhileSeen(
    (lasting) => {
      const since = minutes === 0 ? undefined : formatIsoTime(live.now() - minutes * 60_000);
      const type = isProblemsOnly ? "Warning" : undefined;
      const query = { object, reason: "", since, type, limit: mostEvents } as const;
      const follow = async () => {
        let events: readonly EventView[] = [];
        for await (const parcel of client.stream("watchEvents", {
          query,
          signal: lasting.signal,
        })) {
          const byId = new Map([...events, ...parcel.events].map((event) => [event.id, event]));
          events = [...byId.values()].sort(newestFirst).slice(0, mostEvents);
          setTold({ events, unreachable: parcel.unreachable });
        }
      };
      const onEnd = (error: unknown) =>
        setTold((old) => ({ events: [], unreachable: [], ...old, broken: messageOf(error) }));
      return keepTrying(follow, onEnd, lasting);
    },
    [minutes, isProblemsOnly],
  );
  return told;
}
