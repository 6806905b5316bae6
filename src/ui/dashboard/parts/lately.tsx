// The section with the recent events of one service, task or node.

import type { EventView } from "../../../api/contract/index.ts";
import { newestFirst } from "../../model/index.ts";
import { useAnswer, useLive, useSettled } from "../hooks.ts";
import { Answered, Link, Section } from "./bits.tsx";
import { BriefEvents, notable } from "./event-list.tsx";

type LatelyProps = {
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  readonly object: string;
  /** Filters the events. A matching event in the watch stream also triggers a refetch. */
  readonly isOwn: (event: EventView) => boolean;
};

export function Lately({ object, isOwn }: LatelyProps) {
  const [newest] = useLive(({ mirror }) => [mirror.events.all.find(isOwn)?.id]);
  const query = { object, reason: "", limit: 50 };
  const answer = useAnswer(
    (client, signal) => client.call("listEvents", { query, signal }),
    [useSettled(newest)],
    15_000,
  );
  return (
    <Section title="Recent events" beside={<Link to={{ kind: "events", object }}>All events</Link>}>
      <Answered answer={answer}>
        {({ events }) => <BriefEvents events={notable(events.filter(isOwn).sort(newestFirst))} />}
      </Answered>
    </Section>
  );
}
