// The screens that explain a service's placement, now or at a past time.

import { useMemo } from "preact/hooks";
import type { LiveService, PendingView, WhyView } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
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

/** Polls the explanation, and refetches soon after `row` changes. */
export function useWhy(service: string, row: unknown) {
  return useAnswer(
    (client, signal) => client.call("why", { params: paramsOf(service), signal }),
    [useSettled(row)],
    5_000,
  );
}

/** Explains where each task of a service runs, and why any are pending. */
export function Why(props: { readonly service: LiveService; readonly task: string | undefined }) {
  const { service, task } = props;
  const { mirror } = usePage().live;
  // A task can be scheduled or become pending without changing its service's counts.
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
                  <Section title="Last update">{rollout.replace(/^the/, "The")}.</Section>
                )}
                <Pending all={pending} />
                {scaling && (
                  <Section title={`Autoscaling: ${pluralize(scaling.replicas, "replica")}`}>
                    <Facts
                      of={[
                        ["Rule", scaling.rule],
                        ["Reason", scaling.because],
                        ["Now", scaling.now],
                      ]}
                    />
                  </Section>
                )}
                <Section title="Task placement">
                  <ul class="reasons">
                    {asked.slice(0, mostTasks).map((each) => (
                      <TaskReasons key={each.id} task={each} />
                    ))}
                  </ul>
                  {asked.length === 0 && <Nothing>No task is scheduled.</Nothing>}
                  {asked.length > mostTasks && (
                    <Nothing>
                      {asked.length - mostTasks} more: open a task to see its placement.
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
                <Section title="Recent events">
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

/** Groups the pending tasks by reason. */
function Pending({ all }: { readonly all: readonly PendingView[] }) {
  const groups = Map.groupBy(all, ({ nodes, message }) =>
    nodes.length === 0 ? message : JSON.stringify(nodes),
  );
  return [...groups].slice(0, mostTasks).map(([key, { length, 0: first }]) => (
    <Section key={key} title={length === 1 ? "1 task is pending" : `${length} tasks are pending`}>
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
    [restarts === 0 ? "Message" : pluralize(restarts, "restart"), message],
    ["Started", reason],
    ["Placed", placement],
    ["Throttled", held === undefined ? "" : `${held}% of the time, by its CPU limit`],
    ["Stopped", task.wasStoppedAsFailed || stopReason === message ? "" : stopReason],
  ];
}

/** Built from events, so it also works for a removed service. */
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
            State at <Time of={at} />
          </>
        }
        line={<Link to={{ kind: "why", service }}>Show the current state</Link>}
      />
      <Answered answer={past}>
        {({ tasks, pending, service: own, unreachable }) => (
          <div class="column">
            <Silent nodes={unreachable} />
            <Section title="Service events and pending tasks">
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
