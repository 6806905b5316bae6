// The name, uid and labels under which a sandboxed task appears as a pod.

import { deriveUuid } from "../../../lib/text-hash.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import type { SandboxSpec } from "../../spec/pods/sandbox-spec.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import type { PodIdentity, Task } from "../task.ts";

const maxNameLength = 63;
const suffixLength = 7;

/** Undefined for a task without a sandbox. It stays known after the task's service is removed. */
export function podIdentity(state: ClusterState, task: Task): PodIdentity | undefined {
  if (task.held !== undefined) return task.pod;
  const spec = state.services.get(task.service)?.spec;
  const sandbox = templateOf(state, task)?.sandbox;
  return spec && sandbox && identifyPod(spec, sandbox, task);
}

export function identifyPod(
  spec: ServiceSpec,
  { naming, labels }: SandboxSpec,
  { id, slot }: { readonly id: string; readonly slot: number },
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
      const prefix = naming.prefix.slice(0, maxNameLength - suffixLength - 1);
      return { name: `${prefix}-${id.slice(0, suffixLength)}`, uid, labels };
    }
  }
}
