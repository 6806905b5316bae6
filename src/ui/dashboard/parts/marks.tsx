import type { LiveService } from "../../../api/contract/index.ts";
import { type Mark, marks, marksOf, mostMarks, serviceState } from "../../model/index.ts";
import { useLive } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Said } from "./bits.tsx";

const kinds = Object.keys(marks) as Mark[];

/** Shows a service's status: a mark per task, or a bar if there are many, followed by text. */
export function ServiceMarks({ service }: { readonly service: LiveService }) {
  const { live } = usePage();
  const { mirror } = live;
  useLive(() => [mirror.tasksOf(service.id), mirror.attentionOf(`service/${service.id}`)]);
  const all = marksOf(service, mirror);
  const counts = kinds
    .map((mark) => ({ mark, count: all.filter((each) => each === mark).length }))
    .filter(({ count }) => count > 0);
  const label = counts.map(({ mark, count }) => `${marks[mark].text}: ${count}`).join(", ");
  const { count, note } = serviceState(service, mirror, live.now());
  const isBar = all.length > mostMarks / 2;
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
      {note.text && <Said phrase={note} />}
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
          {marks[mark].text}
        </li>
      ))}
    </ul>
  );
}
