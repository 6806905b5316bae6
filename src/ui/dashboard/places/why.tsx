import { useMemo } from "preact/hooks";
import type { LiveService, PendingView, WhyView } from "../../../api/contract/index.ts";
import { counted } from "../../../lib/index.ts";
import {
  byName,
  needsOf,
  newestFirst,
  paramsOf,
  placeOfTask,
  shownState,
  troubleFirst,
} from "../../model/index.ts";
import { seldomMs, useAnswer, useSettled } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Needs } from "../parts/attention.tsx";
import { Answered, Facts, Link, Nothing, Said, Section, Silent, Time } from "../parts/bits.tsx";
import { BriefEvents, EventList, notable } from "../parts/event-list.tsx";
import { Heading } from "../parts/heading.tsx";

type WhyTask = WhyView["tasks"][number];

const mostTasks = 30;

/** Asked again soon after `row` has changed. */
export function useWhy(service: string, row: unknown) {
  return useAnswer(
    (client, signal) => client.call("why", { params: paramsOf(service), signal }),
    [useSettled(row)],
    5_000,
  );
}

/** Why the tasks of a service are where they are, or nowhere. */
export function Why(props: { readonly service: LiveService; readonly task: string | undefined }) {
  const { service, task } = props;
  const { mirror } = usePage().live;
  // A task can get its place, or lose it, while the counts of its service stay the same.
  const rows = [service, mirror.tasksOf(service.id), mirror.attentionOf(`service/${service.id}`)];
  const version = useMemo(() => ({}), rows);
  const why = useWhy(service.id, version);
  return (
    <>
      <Needs all={needsOf(service.id, mirror)} />
      <Answered answer={why}>
        {({ rollout, scaling, pending, tasks, nodes, events }) => {
          const asked = tasks
            .filter(({ name }) => task === undefined || name === task)
            .sort(troubleFirst);
          return (
            <div class="columns">
              <div class="column">
                {rollout && (
                  <Section title="The last update">{rollout.replace(/^the/, "The")}.</Section>
                )}
                <Pending all={pending} />
                {scaling && (
                  <Section title={`It scales by itself: ${counted(scaling.replicas, "replica")}`}>
                    <Facts
                      of={[
                        ["Rule", scaling.rule],
                        ["Because", scaling.because],
                        ["Now", scaling.now],
                      ]}
                    />
                  </Section>
                )}
                <Section title="Why each task is where it is">
                  <ul class="reasons">
                    {asked.slice(0, mostTasks).map((each) => (
                      <TaskReasons key={each.id} task={each} />
                    ))}
                  </ul>
                  {asked.length === 0 && <Nothing>No task has a place.</Nothing>}
                  {asked.length > mostTasks && (
                    <Nothing>
                      {asked.length - mostTasks} more: each tells it in its own view.
                    </Nothing>
                  )}
                </Section>
              </div>
              <div class="column">
                {pending.every(({ cause }) => cause !== "unplaceable") && (
                  <Section title="Where one more task would fit">
                    <Verdicts nodes={nodes} />
                  </Section>
                )}
                <Section title="Lately">
                  <BriefEvents events={notable(events.toSorted(newestFirst))} />
                </Section>
              </div>
            </div>
          );
        }}
      </Answered>
    </>
  );
}

/** Those that wait for the same reason as one. */
function Pending({ all }: { readonly all: readonly PendingView[] }) {
  const groups = Map.groupBy(all, ({ nodes, message }) =>
    nodes.length === 0 ? message : JSON.stringify(nodes),
  );
  return [...groups].slice(0, mostTasks).map(([key, { length, 0: first }]) => (
    <Section key={key} title={length === 1 ? "1 task waits" : `${length} tasks wait`}>
      {first?.nodes.length ? <Verdicts nodes={first.nodes} /> : <p>{first?.message}</p>}
      {first?.wouldHelp && (
        <p class="note">
          <b>Would be placed by:</b> {first.wouldHelp}.
        </p>
      )}
    </Section>
  ));
}

function Verdicts({ nodes }: { readonly nodes: WhyView["nodes"] }) {
  return (
    <ul class="verdicts">
      {nodes.map(({ node, fits, message }) => (
        <li key={node} data-row>
          <Link to={{ kind: "machine", name: node }}>{node}</Link>
          <span class={fits ? "tag fits" : "tag"}>{fits ? "yes" : "no"}</span>
          <p>{message}</p>
        </li>
      ))}
    </ul>
  );
}

function TaskReasons({ task }: { readonly task: WhyTask }) {
  const state = shownState(task, usePage().live.mirror);
  return (
    <li data-row>
      <div>
        <Link to={placeOfTask(task)}>
          <i class={`mark ${state.mark}`} />
          {task.name}
        </Link>
        <p class="quiet">
          <Said phrase={state} /> on {task.node}
        </p>
      </div>
      <Facts of={reasonsOf(task)} />
    </li>
  );
}

export function reasonsOf(task: WhyTask): readonly (readonly [string, string])[] {
  const { reason, placement, restarts, message, throttledPercent: held, stopReason } = task;
  return [
    [restarts === 0 ? "Says" : counted(restarts, "restart"), message],
    ["Started", reason],
    ["Placed", placement],
    ["Throttled", held === undefined ? "" : `${held}% of the time, by its CPU limit`],
    ["Stopped", task.wasStoppedAsFailed || stopReason === message ? "" : stopReason],
  ];
}

/** Out of the history, so also of a service that is no more. */
export function WhyThen({ service, at }: { readonly service: string; readonly at: string }) {
  const past = useAnswer(
    (client, signal) => client.call("whyThen", { query: { object: service, at }, signal }),
    [],
    seldomMs,
  );
  return (
    <>
      <Heading
        above={[
          ["Services", { kind: "services" }],
          [service, { kind: "service", service }],
        ]}
        title={
          <>
            What was decided by <Time of={at} />
          </>
        }
        line={<Link to={{ kind: "why", service }}>See how it is now</Link>}
      />
      <Answered answer={past}>
        {({ tasks, pending, service: own, unreachable }) => (
          <div class="column">
            <Silent nodes={unreachable} />
            <Section title="The service, and what waited">
              <EventList events={[...own, ...pending].sort(newestFirst)} />
            </Section>
            {tasks
              .toSorted((a, b) => byName(a.name, b.name))
              .slice(0, mostTasks)
              .map(({ id, name, state, node, events }) => (
                <Section
                  key={id}
                  title={`${name}: ${state} ${state === "Moved" ? "to" : "on"} ${node}`}
                >
                  <EventList events={events.toSorted(newestFirst)} />
                </Section>
              ))}
          </div>
        )}
      </Answered>
    </>
  );
}
