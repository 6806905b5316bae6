// The detail screen of a service.

import type { ComponentChildren } from "preact";
import type { LiveService, RevisionView } from "../../../api/contract/index.ts";
import { type ChangeLine, pairChangeLines } from "../../../model/reasons/legacy/change-lines.ts";
import { imageText, msOf, needsOf, type Place } from "../../model/index.ts";
import { useLive } from "../hooks.ts";
import { update, usePage } from "../page.ts";
import { Needs } from "../parts/attention.tsx";
import { Age, Answered, Difference, Facts, Key, Link, Section } from "../parts/bits.tsx";
import { Charts, workCharts } from "../parts/figure-charts.tsx";
import { Actions, Gone, Heading } from "../parts/heading.tsx";
import { Lately } from "../parts/lately.tsx";
import { LogBox } from "../parts/log-box.tsx";
import { ServiceMarks } from "../parts/marks.tsx";
import { ListTools } from "../parts/table.tsx";
import { ChosenLogs, TaskTable, Unplaced } from "../parts/task-table.tsx";
import { useHistory } from "./history.tsx";

type FrameProps = {
  readonly place: Extract<Place, { readonly service: string }>;
  readonly children: (service: LiveService) => ComponentChildren;
};

/**
 * The header and tabs that all screens of a service share. Re-renders them when its tasks or alerts
 * change.
 */
export function ServiceFrame({ place, children }: FrameProps) {
  const page = usePage();
  const { service: id } = place;
  const [service] = useLive(({ mirror }) => [
    mirror.services.get(id),
    mirror.tasksOf(id),
    mirror.attention.all,
  ]);
  if (service === undefined) return <Gone what={`service ${id}`} among={{ kind: "services" }} />;
  const { namespace, name, revision, image, endpoints } = service;
  const tabs: readonly (readonly [string, string, Place])[] = [
    ["Status", "", { kind: "service", service: id }],
    ["Why", "w", { kind: "why", service: id }],
    ["History", "h", { kind: "history", service: id }],
    ["Logs", "l", { kind: "logs", objects: [id] }],
    ["Events", "e", { kind: "events", object: id }],
  ];
  const showDetails = () => update(page, { overlay: { kind: "details", service: id } });
  return (
    <>
      <Heading
        above={[
          ["Services", { kind: "services" }],
          [namespace, { kind: "services", namespace }],
        ]}
        title={name}
        line={
          <>
            <ServiceMarks service={service} />
            <span>
              revision <b>{revision}</b>
            </span>
            <code>{imageText(image)}</code>
            {endpoints.slice(0, 4).map((endpoint) => (
              <Endpoint key={endpoint} text={endpoint} />
            ))}
            {endpoints.length > 4 && <span>and {endpoints.length - 4} more</span>}
          </>
        }
      >
        <Actions of={place} />
      </Heading>
      <nav class="tabs" aria-label="Service views">
        {tabs.map(([label, key, to]) => (
          <Link key={label} to={to} isCurrent={to.kind === place.kind}>
            {label} {key && <Key>{key}</Key>}
          </Link>
        ))}
        <button type="button" onClick={showDetails}>
          Details <Key>d</Key>
        </button>
      </nav>
      {children(service)}
    </>
  );
}

function Endpoint({ text }: { readonly text: string }) {
  if (!/^https?:\/\/[^*\s]+$/.test(text)) return <span>{text}</span>;
  return (
    <a href={text} target="_blank" rel="noreferrer">
      {text}
    </a>
  );
}

export function ServiceNow({ service }: { readonly service: LiveService }) {
  const { live, screen } = usePage();
  const { mirror } = live;
  const { id, namespace, name } = service;
  const history = useHistory(service, false);
  const revisions = history?.value ?? [];
  const moments = revisions.flatMap(({ revision, createdAt }) =>
    createdAt && revision > 1 ? [{ atMs: msOf(createdAt), label: `revision ${revision}` }] : [],
  );
  const changes = pairChangeLines(revisions[0]?.changes ?? [], revisions[0]?.fields);
  const needs = needsOf(id, mirror);
  const isToBlame = needs[0]?.actions.some(({ kind }) => kind === "rollback");
  const tasks = mirror.tasksOf(id);
  return (
    <>
      <Needs all={needs}>
        {isToBlame && changes.length > 0 && (
          <Facts
            of={[[`New in revision ${service.revision}`, <Changes key={id} lines={changes} />]]}
          />
        )}
      </Needs>
      <Charts object={`service/${id}`} moments={moments} charts={workCharts} isAlone />
      <div class="columns">
        <div class="column">
          <Section
            title="Tasks"
            beside={
              tasks.length > 12 || screen.get().isProblemsOnly ? (
                <ListTools>
                  <ChosenLogs />
                </ListTools>
              ) : (
                <ChosenLogs />
              )
            }
          >
            <Unplaced services={[service]} />
            <TaskTable tasks={tasks} of="service" />
          </Section>
          <Section title="Logs" beside={<Link to={{ kind: "logs", objects: [id] }}>Search</Link>}>
            <LogBox objects={[id]} tail={20} />
          </Section>
        </div>
        <div class="column">
          <Section
            title="Revisions"
            beside={<Link to={{ kind: "history", service: id }}>History</Link>}
          >
            <Answered answer={history}>
              {(all) => (
                <Facts
                  of={all
                    .slice(0, 3)
                    .map((each) => [
                      `${each.revision}`,
                      <Revision key={each.revision} of={each} />,
                    ])}
                />
              )}
            </Answered>
          </Section>
          <Lately object={id} isOwn={(it) => it.service === name && it.namespace === namespace} />
        </div>
      </div>
    </>
  );
}

function Changes({ lines }: { readonly lines: readonly ChangeLine[] }) {
  return (
    <ul class="changes">
      {lines.slice(0, 4).map((line) => (
        <li key={line.text}>
          <Difference {...line} />
        </li>
      ))}
      {lines.length > 4 && <li>and {lines.length - 4} more</li>}
    </ul>
  );
}

function Revision({ of }: { readonly of: RevisionView }) {
  const { image, createdAt, status, hasFailed, changes, fields } = of;
  return (
    <>
      <span class="spread">
        <code>{imageText(image)}</code>
        <span class={hasFailed ? "broken" : "quiet"}>
          {hasFailed ? "failed, " : status === "current" && "current, "}
          {createdAt && (
            <>
              <Age since={createdAt} /> ago
            </>
          )}
        </span>
      </span>
      {status === "current" && (
        <div class="quiet">
          <Changes lines={pairChangeLines(changes, fields)} />
        </div>
      )}
    </>
  );
}
