import { hasLeftVolumes } from "../../model/reasons/legacy/state.ts";
import { rolloutOf, type Service, type Task, writesDeliveries } from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import type { Position } from "../positions.ts";

/** Whether the old tasks of a place have to end before the new one may start. */
export function stopsFirst(draft: Draft, service: Service, leaving: Position["leaving"]): boolean {
  return (
    rolloutOf(service).order === "stop-first" ||
    // Of these no manifest knows, so that none says that two must not write to them.
    leaving.some(
      ({ task }) => holdsVolumes(draft, task) || writesDeliveries(draft.facts.state, task),
    )
  );
}

/** Whether a task has volumes that no manifest names, and that its successor takes over. */
function holdsVolumes(draft: Draft, task: Task): boolean {
  return draft.facts.status(task)?.holdsVolumes === true;
}

/** The stopped task on whose node such volumes of a place were used last. */
export function lastWithVolumes(
  draft: Draft,
  { service, slot }: Pick<Task, "service" | "slot">,
): Task | undefined {
  // One that this very plan stops has no index yet.
  const indexOf = (task: Task) => task.stoppedAtIndex ?? Number.MAX_SAFE_INTEGER;
  return draft
    .stoppedOf(service)
    .filter((task) => task.slot === slot && hasLeftVolumes(task))
    .sort((a, b) => indexOf(a) - indexOf(b))
    .at(-1);
}
