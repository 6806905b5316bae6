// The table of tasks, with checkboxes that select them for logs.

import type { LiveService, LiveTask } from "../../../api/contract/index.ts";
import {
  filterOf,
  isTaskTroubled,
  logObject,
  placeOfTask,
  searched,
  shownState,
  unknown,
  unplacedText,
} from "../../model/index.ts";
import { useLive } from "../hooks.ts";
import { update, usePage } from "../page.ts";
import { toggled } from "../verbs.ts";
import { Age, Key, Link, Name, Said } from "./bits.tsx";
import { narrowed, Table, usageColumns } from "./table.tsx";

type TaskTableProps = {
  readonly tasks: readonly LiveTask[];
  /** What all the tasks share, and the rows therefore omit. */
  readonly of?: "service" | "machine";
};

export function TaskTable({ tasks, of }: TaskTableProps) {
  const { live, figures, screen } = usePage();
  // A task's mark also depends on its service's revision and alerts.
  useLive(({ mirror }) => [mirror.services.all, mirror.attention.all]);
  const figuresOf = (task: LiveTask) => figures.get().ofTask(task);
  const stateOf = (task: LiveTask) => shownState(task, live.mirror);
  const nameOf = ({ namespace, name }: LiveTask) =>
    of === "service" ? name : `${namespace}/${name}`;
  const textOf = (task: LiveTask) => searched.task(task, live.mirror);
  const how = { textOf, isTroubled: isTaskTroubled, figuresOf };
  return (
    <Table
      label="Tasks"
      rows={narrowed(tasks, screen.get(), how)}
      besideOf={(task) => [stateOf(task).mark, figuresOf(task)]}
      columns={[
        { title: "For logs", class: "select medium", cell: (task) => <Choice task={task} /> },
        {
          ...{ title: "Name", class: of === "service" ? "word" : "name long", order: "name" },
          cell: (task) => (
            <Link to={placeOfTask(task)} label={nameOf(task)}>
              <i class={`mark ${stateOf(task).mark}`} />
              <TaskName of={nameOf(task)} />
            </Link>
          ),
        },
        { title: "State", class: "short", cell: (task) => <Said phrase={stateOf(task)} /> },
        of !== "machine" && {
          ...{ title: "Node", class: "short" },
          cell: ({ node }) => <Link to={{ kind: "machine", name: node }}>{node}</Link>,
        },
        { title: "Revision", class: "numeric medium", cell: ({ revision }) => revision },
        {
          ...{ title: "Restarts", class: "numeric medium" },
          cell: ({ restarts, status }) =>
            status === "unknown" ? (
              unknown
            ) : (
              <span class={restarts ? "warning" : "quiet"}>{restarts}</span>
            ),
        },
        ...usageColumns(figuresOf),
        {
          ...{ title: "Age", class: "numeric medium quiet" },
          cell: ({ createdAt }) => <Age since={createdAt} />,
        },
        {
          ...{ title: "Message", class: "rest wide quiet" },
          cell: ({ message }) => <span title={message}>{message}</span>,
        },
      ]}
    />
  );
}

/** The number of characters that fit the narrowest column. */
const mostUncut = 12;

/** Truncates a long name before the slot number, which distinguishes it from its neighbours. */
function TaskName({ of }: { readonly of: string }) {
  const at = of.lastIndexOf(".");
  if (at < 0 || of.length <= mostUncut) return <Name of={of} />;
  return (
    <>
      <span class="stem" title={of} style={{ "--kept": `${of.length - at}ch` }}>
        <Name of={of.slice(0, at)} />
      </span>
      {of.slice(at)}
    </>
  );
}

/** Pending tasks have no rows, so this renders a line for each service that has any. */
export function Unplaced({ services }: { readonly services: readonly LiveService[] }) {
  const matches = filterOf(usePage().screen.get().filter);
  return services
    .filter(({ id, unplaced }) => unplaced > 0 && matches(id))
    .map(({ id, unplaced }) => (
      <p key={id} class="pending-tasks" data-row>
        <Link to={{ kind: "why", service: id }}>
          <i class="mark pending" />
          <Name of={id} />: <span class="broken">{unplacedText(unplaced)}.</span> <u>Why</u>
        </Link>
      </p>
    ));
}

function Choice({ task }: { readonly task: LiveTask }) {
  const page = usePage();
  const { chosen } = page.screen.get();
  return (
    <input
      type="checkbox"
      tabIndex={-1}
      aria-label={`Select ${task.name} for logs`}
      checked={chosen.includes(logObject(task))}
      onChange={() => update(page, { chosen: toggled(chosen, logObject(task)) })}
    />
  );
}

/** Links to the logs of the selected tasks, if there are any. */
export function ChosenLogs() {
  const { chosen } = usePage().screen.get();
  if (chosen.length === 0) return null;
  return (
    <Link to={{ kind: "logs", objects: chosen }} class="button main">
      Logs of {chosen.length} selected <Key>l</Key>
    </Link>
  );
}
