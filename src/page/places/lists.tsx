import { counted } from "../../kernel/index.ts";
import { ageText, namespacesOf } from "../../views/index.ts";
import { usePage } from "../page.ts";
import { Icon, Link, Nothing } from "../parts/bits.tsx";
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
  const services = within(usePage().live.mirror.services.all, namespace);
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
  const tasks = within(usePage().live.mirror.tasks.all, namespace);
  return (
    <>
      <Heading title="Tasks" line={counted(tasks.length, "task")}>
        <ListTools>
          <ChosenLogs />
          <NamespaceChoice kind="tasks" namespace={namespace} />
        </ListTools>
      </Heading>
      <TaskTable tasks={tasks} />
    </>
  );
}

function NamespaceChoice({ kind, namespace }: Within & { readonly kind: "services" | "tasks" }) {
  const { live, go } = usePage();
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
  const { mirror } = usePage().live;
  const rows = [...Map.groupBy(mirror.services.all, ({ namespace }) => namespace)].map(
    ([id, services]) => ({ id, services }),
  );
  const sum = ({ services }: (typeof rows)[number], of: "running" | "desired") =>
    services.reduce((total, service) => total + service[of], 0);
  return (
    <>
      <Heading title="Namespaces" />
      <Table
        label="Namespaces"
        rows={rows}
        columns={[
          {
            ...{ title: "Name", class: "name" },
            cell: ({ id }) => <Link to={{ kind: "services", namespace: id }}>{id}</Link>,
          },
          { title: "Services", class: "word", cell: ({ services }) => services.length },
          { title: "Tasks run", cell: (row) => `${sum(row, "running")} of ${sum(row, "desired")}` },
        ]}
      />
    </>
  );
}

/** Changes that the answering machine keeps until there is a quorum. */
export function Waiting() {
  const page = usePage();
  const { live } = page;
  const intents = live.mirror.intents.all;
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
                <p class="quiet">for {ageText(takenAt, live.now())}</p>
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
