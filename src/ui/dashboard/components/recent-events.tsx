// The section with the recent events of one service, task or node.

import type { EventView } from "../../../api/contract/index.ts";
import { newestFirst } from "../../model/index.ts";
import { useDebounced, useLive, usePolled } from "../hooks.ts";
import { BriefEvents, pickNotableEvents } from "./event-list.tsx";
import { Link, PolledResult, Section } from "./primitives.tsx";

type RecentEventsProps = {
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  readonly object: string;
  /** Filters the events. A matching event in the watch stream also triggers a refetch. */
  readonly isOwn: (event: EventView) => boolean;
};

export function RecentEvents({ object, isOwn }: RecentEventsProps) {
  const [newest] = useLive(({ mirror }) => [mirror.events.all.find(isOwn)?.id]);
  const query = { object, reason: "", limit: 50 };
  const result = usePolled(
    (client, signal) => client.call("listEvents", { query, signal }),
    [useDebounced(newest)],
    15_000,
  );
  return (
    <Section title="Recent events" beside={<Link to={{ kind: "events", object }}>All events</Link>}>
      <PolledResult result={result}>
        {({ events }) => (
          <BriefEvents events={pickNotableEvents(events.filter(isOwn).sort(newestFirst))} />
        )}
      </PolledResult>
    </Section>
  );
}
