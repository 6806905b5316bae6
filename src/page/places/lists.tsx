import { counted } from "../../kernel/index.ts";
import { namespacesOf } from "../../views/index.ts";
import { useLive } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Age, Icon, Link, Nothing } from "../parts/bits.tsx";
import { ChangeButton, Heading } from "../parts/heading.tsx";
import { ServiceTable } from "../parts/service-table.tsx";
import { ListTools, Table } from "../parts/table.tsx";
import { ChosenLogs, TaskTable } from "../parts/task-table.tsx";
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
      <Heading title="Services" line={counted(services.length, "service")}>
        <ListTools>
          <NamespaceChoice kind="services" namespace={namespace} />
        </ListTools>
      </Heading>
      <ServiceTable services={services} />
    </>
  );
}

export function Tasks({ namespace }: Within) {
  const [count] = useLive(({ mirror }) => [within(mirror.tasks.all, namespace).length]);
  return (
    <>
      <Heading title="Tasks" line={counted(count, "task")}>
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
  const [all] = useLive(({ mirror }) => [mirror.tasks.all]);
  return <TaskTable tasks={within(all, namespace)} />;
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

export function Namespaces() {
  const [all] = useLive(({ mirror }) => [mirror.services.all]);
  const rows = [...Map.groupBy(all, ({ namespace }) => namespace)].map(([id, services]) => ({
    id,
    services,
  }));
  const sum = ({ services }: (typeof rows)[number], of: "running" | "desired") =>
    services.reduce((total, service) => total + service[of], 0);
  return (
    <>
      <Heading title="Namespaces" line={counted(rows.length, "namespace")} />
      <Table
        label="Namespaces"
        rows={rows}
        columns={[
          {
            ...{ title: "Name", class: "name" },
            cell: ({ id }) => <Link to={{ kind: "services", namespace: id }}>{id}</Link>,
          },
          { title: "Services", class: "short", cell: ({ services }) => services.length },
          {
            title: "Tasks run",
            cell: (row) => {
              const [running, desired] = [sum(row, "running"), sum(row, "desired")];
              return (
                <span class={running < desired ? "warning" : undefined}>
                  {running} of {desired}
                </span>
              );
            },
          },
        ]}
      />
    </>
  );
}

/** Changes that the answering machine keeps until there is a quorum. */
export function Waiting() {
  const page = usePage();
  const { live } = page;
  const [intents] = useLive(({ mirror }) => [mirror.intents.all]);
  return (
    <>
      <Heading
        title="Waiting changes"
        line={`Kept by ${live.mirror.cluster?.node}, in this order`}
      />
      {intents.length === 0 ? (
        <Nothing>No change waits.</Nothing>
      ) : (
        <ol class="needs">
          {intents.map(({ number, change, state, author, takenAt, message }) => (
            <li key={number} data-row data-waiting={number}>
              <Icon name={state === "refused" ? "broken" : "warning"} />
              <div class="what">
                <b>Change {number}</b>
                <p class="quiet">
                  for <Age since={takenAt} />
                </p>
              </div>
              <div class="words">
                <p>
                  <code>{change}</code> <span class="quiet">by {author}</span>
                </p>
                <p class="remedy">{message}</p>
              </div>
              <div class="acts">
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
