// The list screens for services, tasks and queued changes.

import { pluralize } from "../../../lib/index.ts";
import { namespacesOf, tasksText } from "../../model/index.ts";
import { seldomMs, useAnswer, useLive } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Age, Icon, Nothing } from "../parts/bits.tsx";
import { ChangeButton, Heading } from "../parts/heading.tsx";
import { ServiceTable } from "../parts/service-table.tsx";
import { ListTools } from "../parts/table.tsx";
import { ChosenLogs, TaskTable, Unplaced } from "../parts/task-table.tsx";
import { changesOf } from "../verbs.ts";

type Within = { readonly namespace: string | undefined };

function within<Row extends Within>(rows: readonly Row[], namespace?: string): readonly Row[] {
  return namespace === undefined ? rows : rows.filter((row) => row.namespace === namespace);
}

export function Services({ namespace }: Within) {
  const [all] = useLive(({ mirror }) => [mirror.services.all, mirror.attention.all]);
  const services = within(all, namespace);
  return (
    <>
      <Heading title="Services" line={pluralize(services.length, "service")}>
        <ListTools>
          <NamespaceChoice kind="services" namespace={namespace} />
        </ListTools>
      </Heading>
      <ServiceTable services={services} />
    </>
  );
}

export function Tasks({ namespace }: Within) {
  const [line] = useLive(({ mirror }) => [
    tasksText(
      within(mirror.tasks.all, namespace),
      within(mirror.services.all, namespace).reduce((sum, { unplaced }) => sum + unplaced, 0),
    ),
  ]);
  return (
    <>
      <Heading title="Tasks" line={line}>
        <ListTools>
          <ChosenLogs />
          <NamespaceChoice kind="tasks" namespace={namespace} />
        </ListTools>
      </Heading>
      <TasksWithin namespace={namespace} />
    </>
  );
}

function TasksWithin({ namespace }: Within) {
  const [tasks, services] = useLive(({ mirror }) => [mirror.tasks.all, mirror.services.all]);
  return (
    <>
      <Unplaced services={within(services, namespace)} />
      <TaskTable tasks={within(tasks, namespace)} />
    </>
  );
}

function NamespaceChoice({ kind, namespace }: Within & { readonly kind: "services" | "tasks" }) {
  const { live, go } = usePage();
  useLive(({ mirror }) => [mirror.services.all]);
  return (
    <select
      aria-label="Namespace"
      value={namespace ?? ""}
      onChange={({ currentTarget: { value } }) => go(value ? { kind, namespace: value } : { kind })}
    >
      <option value="">All namespaces</option>
      {namespacesOf(live.mirror).map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}

/** Lists the changes that the serving node has queued until there is a quorum. */
export function Waiting() {
  const page = usePage();
  const { live } = page;
  const [intents] = useLive(({ mirror }) => [mirror.intents.all]);
  const tokens = useAnswer(
    async (client, signal) =>
      page.role === "admin" && intents.length > 0
        ? await client.call("listTokens", { signal })
        : [],
    [intents.length],
    seldomMs,
  );
  const nameOf = (author: string) =>
    tokens?.value?.find(({ id }) => author.endsWith(id))?.name ?? author;
  return (
    <>
      <Heading
        title="Queued changes"
        line={intents.length > 0 && `Queued on ${live.mirror.cluster?.node}, in this order`}
      />
      {intents.length === 0 ? (
        <Nothing>
          No queued changes. A change made without a quorum waits here until there is one.
        </Nothing>
      ) : (
        <ol class="alerts">
          {intents.map(({ number, change, state, author, takenAt, message }) => (
            <li key={number} data-row data-queued={number}>
              <Icon name={state === "refused" ? "broken" : "warning"} />
              <div class="alert-subject">
                <b>Change {number}</b>
                <p class="quiet">
                  for <Age since={takenAt} />
                </p>
              </div>
              <div class="alert-text">
                <p>
                  <code>{change}</code> <span class="quiet">by {nameOf(author)}</span>
                </p>
                <p class="remedy">{message}</p>
              </div>
              <div class="actions">
                {changesOf(page, number).map((each) => (
                  <ChangeButton key={each.kind} change={each} />
                ))}
              </div>
            </li>
          ))}
        </ol>
      )}
    </>
  );
}
