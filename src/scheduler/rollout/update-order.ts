import {
  activeRolloutSpec,
  type Service,
  type Task,
  writesSyncedFiles,
} from "../../model/state/index.ts";
import { hasLeftVolumes } from "../../model/state/stored-reasons.ts";
import type { PlanDraft } from "../plan-draft.ts";
import type { SlotState } from "../slots.ts";

/** Whether a slot's old tasks must exit before the new one starts. */
export function requiresStopFirst(
  draft: PlanDraft,
  service: Service,
  leaving: SlotState["leaving"],
): boolean {
  return (
    activeRolloutSpec(service).order === "stop-first" ||
    // The manifest cannot declare these volumes, so its update order does not account for them.
    leaving.some(
      ({ task }) => holdsVolumes(draft, task) || writesSyncedFiles(draft.view.state, task),
    )
  );
}

/** Whether a task has anonymous volumes, which its successor inherits. */
function holdsVolumes(draft: PlanDraft, task: Task): boolean {
  return draft.view.status(task)?.holdsVolumes === true;
}

/** Finds the stopped task that last used a slot's anonymous volumes. */
export function findLastVolumeHolder(
  draft: PlanDraft,
  { service, slot }: Pick<Task, "service" | "slot">,
): Task | undefined {
  // A task stopped by this plan has no index yet.
  const indexOf = (task: Task) => task.stoppedAtIndex ?? Number.MAX_SAFE_INTEGER;
  return draft
    .stoppedTasks(service)
    .filter((task) => task.slot === slot && hasLeftVolumes(task))
    .sort((a, b) => indexOf(a) - indexOf(b))
    .at(-1);
}
