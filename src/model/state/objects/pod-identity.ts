// The name, uid and labels under which a sandboxed task appears as a pod.

import { deriveUuid } from "../../../lib/text-hash.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import type { SandboxSpec } from "../../spec/pods/sandbox-spec.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { PodIdentity, Task } from "../task.ts";
import { applyOverlay } from "./pod-edits.ts";

const maxNameLength = 63;
const suffixLength = 7;

export const jobUidLabel = "batch.kubernetes.io/controller-uid";
export const completionIndexLabel = "batch.kubernetes.io/job-completion-index";

type Named = { readonly name: string; readonly uid: string };

/** Undefined for a task without a sandbox. It stays known after the task's service is removed. */
export function podIdentity(state: ClusterState, task: Task): PodIdentity | undefined {
  if (task.held !== undefined) return task.pod;
  const spec = state.services.get(task.service)?.spec;
  const sandbox = templateOf(state, task)?.sandbox;
  const identity = spec && sandbox && identifyPod(spec, sandbox, task);
  if (identity === undefined || task.labelOverlay === undefined) return identity;
  return { ...identity, labels: applyOverlay(identity.labels, task.labelOverlay) };
}

/** The log index at which a task's pod was last edited, or else created. */
export function podVersion({ podEdits }: ClusterState, task: Task): number {
  return podEdits?.get(task.id)?.version ?? task.createdAtIndex ?? 1;
}

/** Whether {@link identifyPod} may add this label to single pods. */
export function isIdentityLabel(key: string): boolean {
  return /^(?:(?:apps|batch|statefulset)\.kubernetes\.io\/|job-name$|controller-uid$)/.test(key);
}

/** The identity with which a pod starts. For that of an existing task, use {@link podIdentity}. */
export function identifyPod(
  spec: ServiceSpec,
  { naming, labels }: SandboxSpec,
  { id, slot, run = 0 }: { readonly id: string; readonly slot: number; readonly run?: number },
): PodIdentity {
  const uid = deriveUuid(id);
  switch (naming.kind) {
    case "fixed":
      return { name: naming.name, uid: spec.owner?.uid ?? uid, labels: spec.labels };
    case "ordinal": {
      const ordinal = `${naming.first + slot - 1}`;
      const name = `${naming.prefix}-${ordinal}`;
      const own = {
        "apps.kubernetes.io/pod-index": ordinal,
        "statefulset.kubernetes.io/pod-name": name,
      };
      return { name, uid, labels: { ...labels, ...own } };
    }
    case "generated": {
      const job = spec.schedule && spec.owner && identifyRun(spec.owner, run);
      const index = spec.batch?.isIndexed && `${slot - 1}`;
      const suffix = `${index ? `-${index}` : ""}-${id.slice(0, suffixLength)}`;
      const prefix = (job?.name ?? naming.prefix).slice(0, maxNameLength - suffix.length);
      const name = prefix.replace(/\.$/, "") + suffix;
      if (!job && !index) return { name, uid, labels };
      const own = { ...(job && jobLabels(job)), ...(index && { [completionIndexLabel]: index }) };
      return { name, uid, labels: { ...labels, ...own } };
    }
  }
}

/** The Job as which a run of a scheduled job appears. The padding makes the names sort by age. */
export function identifyRun({ name, uid }: Named, run: number): Named {
  return {
    name: `${name.slice(0, 54)}-${`${run}`.padStart(8, "0")}`,
    uid: deriveUuid(`${uid}/${run}`),
  };
}

export function jobLabels({ name, uid }: Named): PodIdentity["labels"] {
  return {
    [jobUidLabel]: uid,
    "batch.kubernetes.io/job-name": name,
    "controller-uid": uid,
    "job-name": name,
  };
}

/** The pods of an indexed job find each other as `JOB-INDEX`. */
export function podHostname({ hostname }: SandboxSpec, { name, labels }: PodIdentity): string {
  return hostname ?? (completionIndexLabel in labels ? name.replace(/-\w+$/, "") : name);
}
