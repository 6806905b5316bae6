// Keeps a new image from starting until the data is saved.
// See docs/design/scheduling.md#updates-of-a-database.

import { findDatabaseData, findServer } from "../../model/state/databases/database-data.ts";
import { listDueRestorePoints } from "../../model/state/databases/restore-points.ts";
import { findLocation, locationNodeName, type Service } from "../../model/state/index.ts";
import { explainRestorePoint, type PendingReplica } from "../explain/pending.ts";
import { hasFailedToServe } from "../failures.ts";
import type { PlanDraft } from "../plan-draft.ts";
import type { SlotState } from "../slots.ts";
import { findAwaitedSave } from "./release-data.ts";

/** How long the update of a database that is down waits for its copy. The update may be its repair. */
const maxWaitWhileDownMs = 900_000;

/** `step` is the stop of the slot's old task, or the start of its new one. */
export function findAwaitedRestorePoint(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  step: "stop" | "start",
): PendingReplica | undefined {
  return findAwaitedSave(draft, service, slot, step) ?? findAwaitedBackup(draft, service, slot);
}

/** For a database that is updated outside a release. */
function findAwaitedBackup(draft: PlanDraft, service: Service, slot: SlotState) {
  const { view } = draft;
  const { spec } = service;
  if (findServer(spec) === undefined) return undefined;
  const { state } = view;
  const data = findDatabaseData(state, spec, spec.template, slot.slot);
  const location = data && findLocation(state, data.mount, slot.only);
  // Placement explains a node that is down.
  if (location === undefined || view.isDown(location.nodeId)) return undefined;
  const due = listDueRestorePoints(state, service).find((each) => each.location === location);
  if (due === undefined) return undefined;
  if (slot.leaving.every(({ task }) => hasFailedToServe(draft, service, task))) {
    const untilMs = service.updatedAtMs + maxWaitWhileDownMs;
    if (due.error !== undefined || view.hasPassed(untilMs)) return undefined;
    draft.wakeAt(untilMs);
  }
  return explainRestorePoint(slot, locationNodeName(state, location), due);
}
