import type { EventView } from "../../api/index.ts";
import { newestFirst } from "../../views/index.ts";
import { useAnswer, useSettled } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Answered, Link, Section } from "./bits.tsx";
import { EventList } from "./event-list.tsx";

type LatelyProps = {
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  readonly object: string;
  /** Tells by the cluster's newest events when to ask again. */
  readonly isOwn: (event: EventView) => boolean;
};

/** The last events of one object. */
export function Lately({ object, isOwn }: LatelyProps) {
  const newest = useSettled(usePage().live.mirror.events.all.find(isOwn)?.id);
  const query = { object, reason: "", limit: 50 };
  const answer = useAnswer(
    (client, signal) => client.call("listEvents", { query, signal }),
    [newest],
    15_000,
  );
  return (
    <Section title="Lately" beside={<Link to={{ kind: "events", object }}>All events</Link>}>
      <Answered answer={answer}>
        {({ events }) => <EventList events={events.toSorted(newestFirst)} isBrief />}
      </Answered>
    </Section>
  );
}
