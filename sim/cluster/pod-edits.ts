// Users who label and annotate single pods, and the invariants of those edits.

import {
  type ClusterState,
  type Command,
  sameValue,
  type Task,
} from "../../src/model/state/index.ts";
import { podVersion } from "../../src/model/state/objects/pod-identity.ts";
import { type ObjectArea, pick, type UserView } from "./object-area.ts";

export const podEditArea: ObjectArea = {
  /** Two edits are based on one view, so at most one may succeed. */
  draw(view) {
    const task = pick(view, [undefined, ...view.state.tasks.values()]);
    return task ? [drawEdit(view, task), drawEdit(view, task)] : [];
  },
  *checkEntry({ before, after, command }) {
    const edited = command.kind === "edit_pod" ? command.taskId : undefined;
    if (command.kind === "edit_pod") {
      const last = before.podEdits?.get(command.taskId)?.version ?? 0;
      if (last > command.basedOn) yield `an edit of ${edited} overwrites that of entry ${last}`;
    }
    for (const task of after.tasks.values()) {
      if (task.id !== edited && !sameValue(editsOf(before, task), editsOf(after, task)))
        yield `${command.kind} changes the labels or annotations of ${task.id}`;
    }
    for (const id of after.podEdits?.keys() ?? []) {
      if (!after.tasks.has(id)) yield `the annotations of ${id} outlive it`;
    }
  },
};

function editsOf({ tasks, podEdits }: ClusterState, { id }: Task) {
  return { labels: tasks.get(id)?.labelOverlay, rest: podEdits?.get(id) };
}

function drawEdit(view: UserView, task: Task): Command {
  return {
    kind: "edit_pod",
    service: task.service,
    taskId: task.id,
    labels: pick(view, [{ role: "primary" }, { role: "primary" }, { role: "replica" }, {}]),
    annotations: { renewed: `${view.nowMs}` },
    basedOn: podVersion(view.state, task),
  };
}
