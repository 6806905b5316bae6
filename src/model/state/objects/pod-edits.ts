// The labels and annotations that one pod has been given since it was created from its template.
//
// They belong to its task and end with it, so a replacement starts from the template again. Labels
// are stored in the task, where every planner notices a change. Annotations are stored beside it:
// no planner reads them, and some programs write them every few seconds.

import type { TaskId } from "../../../lib/index.ts";
import type { Labels } from "../../spec/pods/label-selector.ts";

/** The difference to a template's labels or annotations. Null removes an entry. */
export type Overlay = Readonly<Record<string, string | null>>;

export type PodEdit = {
  readonly namespace: string;
  /** The log index of the pod's last edit. */
  readonly version: number;
  readonly annotations: Overlay;
  /** The field managers of server-side apply. Only the API reads them. */
  readonly managers?: string;
  /** The size that counts towards the limits, including the labels. */
  readonly bytes: number;
};

export type PodEdits = ReadonlyMap<TaskId, PodEdit>;

export function applyOverlay(base: Labels, overlay: Overlay = {}): Labels {
  const entries = Object.entries({ ...base, ...overlay });
  return Object.fromEntries(
    entries.filter((entry): entry is [string, string] => entry[1] !== null),
  );
}

/** Returns the smallest overlay that turns `base` into `desired`. */
export function computeOverlay(base: Labels = {}, desired: Labels = {}): Overlay {
  const removed = Object.keys(base).filter((key) => !Object.hasOwn(desired, key));
  const written = Object.entries(desired).filter(([key, value]) => base[key] !== value);
  return Object.fromEntries([...removed.map((key) => [key, null]), ...written]);
}
