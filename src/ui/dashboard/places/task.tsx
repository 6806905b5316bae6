import { useState } from "preact/hooks";
import type { LiveTask, TaskView } from "../../../api/contract/index.ts";
import {
  logObject,
  msOf,
  needsOf,
  type Place,
  shortImage,
  shownState,
  taskAt,
  taskObject,
  unknown,
} from "../../model/index.ts";
import { useLive } from "../hooks.ts";
import { update, usePage } from "../page.ts";
import { Needs } from "../parts/attention.tsx";
import { Age, Answered, Facts, Link, Said, Section } from "../parts/bits.tsx";
import { Charts, workCharts } from "../parts/figure-charts.tsx";
import { Actions, Gone, Heading } from "../parts/heading.tsx";
import { Lately } from "../parts/lately.tsx";
import { LogBox } from "../parts/log-box.tsx";
import { reasonsOf, useWhy } from "./why.tsx";

/** The detail screen of a task. When the task is replaced, it shows the replacement. */
export function Task({ place }: { readonly place: Extract<Place, { readonly kind: "task" }> }) {
  const { service } = place;
  const { mirror } = usePage().live;
  const [task] = useLive(() => [
    taskAt(place, mirror.tasksOf(service)),
    mirror.services.get(service),
    mirror.attention.all,
  ]);
  const why = useWhy(service, task);
  const [container, setContainer] = useState<string>();
  if (task === undefined)
    return <Gone what={`task ${place.name}`} among={{ kind: "why", service }} />;
  const state = shownState(task, mirror);
  const whole = why?.value?.tasks.find(({ id }) => id === task.id);
  const objects = [logObject(task)];
  // The history is kept by task name, so it includes the tasks that this one replaced.
  const moments = [{ atMs: msOf(task.createdAt), label: "created" }];
  const silent = task.status === "unknown" ? task.node : undefined;
  return (
    <>
      <Heading
        above={[
          ["Services", { kind: "services" }],
          [service, { kind: "service", service }],
        ]}
        title={task.name}
        line={
          <>
            <span>
              <i class={`mark ${state.mark}`} />
              <Said phrase={state} />
            </span>
            <span>
              on <Link to={{ kind: "machine", name: task.node }}>{task.node}</Link>
              {silent && ", which is unreachable"}
            </span>
            <span>
              created <Age since={task.createdAt} /> ago
            </span>
            <span>
              revision <b>{task.revision}</b>
            </span>
          </>
        }
      >
        <Actions of={place} />
      </Heading>
      {/* Also shown while a crash-looping task is briefly running. */}
      {(state.mark === "failed" || task.restarts > 0) && (
        <Needs all={needsOf(service, mirror, [task])} />
      )}
      {/* Its metrics are stored on its node. */}
      {!silent && (
        <Charts object={taskObject(task)} taskId={task.id} moments={moments} charts={workCharts} />
      )}
      <div class="columns">
        <div class="column">
          <Section title="Placement">
            <Answered answer={why}>{() => whole && <Facts of={reasonsOf(whole)} />}</Answered>
          </Section>
          {whole && whole.containers.length > 0 && (
            <Containers task={task} containers={whole.containers} onLogs={setContainer} />
          )}
          <Section
            title={container ? `Logs of ${container}` : "Logs"}
            beside={
              <Link to={{ kind: "logs", objects, ...(container && { container }) }}>Search</Link>
            }
          >
            <LogBox objects={objects} container={container} silent={silent} tail={200} />
          </Section>
        </div>
        <div class="column">
          <Section title="Details">{whole && <Details task={whole} />}</Section>
          <Lately
            object={`${task.namespace}/${task.name}`}
            isOwn={({ objectId }) => objectId === task.id}
          />
        </div>
      </div>
    </>
  );
}

function Details({ task }: { readonly task: TaskView }) {
  // The last report of an unreachable node may be stale.
  const health = task.status === "unknown" ? task.status : task.health;
  const code = (text?: string | null) => text && <code>{text}</code>;
  return (
    <Facts
      of={[
        ["Image", code(shortImage(task.image))],
        ["Health", task.health === "none" ? "no check" : health],
        ["Restarts", task.status === "unknown" ? unknown : task.restarts],
        ["Exit code", task.exitCode],
        ["Address", code(task.address)],
        ["Listens on", code(task.listens?.join(", "))],
        ["Ports", code(task.ports.join(", "))],
        ["Container", code(task.containerId?.slice(0, 12))],
        ["Id", code(task.id)],
      ]}
    />
  );
}

/** Lists the containers of a pod. */
function Containers(props: {
  readonly task: LiveTask;
  readonly containers: TaskView["containers"];
  readonly onLogs: (container: string) => void;
}) {
  const page = usePage();
  const { task } = props;
  const rows = props.containers.map(({ name, role, status, health, image, exitCode }) => {
    const state = [
      role,
      status,
      health !== "none" && health,
      exitCode !== null && `exit code ${exitCode}`,
    ];
    const openShell = () => update(page, { shell: { task, container: name } });
    const row = (
      <span class="spread">
        <span>
          {state.filter(Boolean).join(", ")} <code class="quiet">{shortImage(image)}</code>
        </span>
        <span class="actions">
          {status === "running" && page.role !== "viewer" && (
            <button
              type="button"
              class="button"
              aria-label={`Shell in ${name}`}
              onClick={openShell}
            >
              Shell
            </button>
          )}
          <button
            type="button"
            class="button"
            aria-label={`Logs of ${name}`}
            onClick={() => props.onLogs(name)}
          >
            Logs
          </button>
        </span>
      </span>
    );
    return [name, row] as const;
  });
  return (
    <Section title="Containers">
      <Facts of={rows} />
    </Section>
  );
}
