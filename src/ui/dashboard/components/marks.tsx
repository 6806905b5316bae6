import type { LiveService } from "../../../api/contract/index.ts";
import {
  describeServiceState,
  listTaskMarks,
  type Mark,
  maxMarks,
  taskMarks,
} from "../../model/index.ts";
import { useDashboard } from "../context.ts";
import { useLive } from "../hooks.ts";
import { StatusText } from "./primitives.tsx";

const kinds = Object.keys(taskMarks) as Mark[];

/** Shows a service's status: a mark per task, or a bar if there are many, followed by text. */
export function ServiceMarks({ service }: { readonly service: LiveService }) {
  const { live } = useDashboard();
  const { mirror } = live;
  useLive(() => [mirror.tasksOf(service.id), mirror.alertsOf(`service/${service.id}`)]);
  const all = listTaskMarks(service, mirror);
  const counts = kinds
    .map((mark) => ({ mark, count: all.filter((each) => each === mark).length }))
    .filter(({ count }) => count > 0);
  const label = counts.map(({ mark, count }) => `${taskMarks[mark].text}: ${count}`).join(", ");
  const { count, note } = describeServiceState(service, mirror, live.now());
  const isBar = all.length > maxMarks / 2;
  return (
    <span class="state">
      <span class={isBar ? "marks many" : "marks"} role="img" aria-label={label} title={label}>
        {isBar
          ? counts.map(({ mark, count }) => (
              <i key={mark} class={`mark ${mark}`} style={{ flexGrow: count }} />
            ))
          : all.map((mark, at) => <i key={at} class={`mark ${mark}`} />)}
      </span>
      {count.text && <b class={`task-count ${count.tone}`}>{count.text}</b>}
      {note.text && <StatusText phrase={note} />}
    </span>
  );
}

/** A shared element, which is never re-rendered. */
export const legend = <Legend />;

function Legend() {
  return (
    <ul class="legend" aria-label="Task status legend">
      {kinds.map((mark) => (
        <li key={mark}>
          <i class={`mark ${mark}`} />
          {taskMarks[mark].text}
        </li>
      ))}
    </ul>
  );
}
