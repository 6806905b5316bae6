// Builds the `.Service`, `.Node` and `.Task` values that Swarm templates can read.

import { runsPerNode } from "../service-queries.ts";
import type { ServiceSpec } from "../service-spec.ts";
import type { TemplateContext } from "./expand-template.ts";

/** Identifies a task. Fields that are not known yet stay placeholders, to be expanded later. */
type TaskIdentity = {
  readonly slot: number | "{{.Task.Slot}}";
  readonly taskId?: string | undefined;
  readonly node?: { readonly id: string; readonly name: string } | undefined;
  readonly platform?: { readonly os: string; readonly arch: string } | undefined;
};

/** The length of Swarm's ids. Stacks rely on it, since a host name is limited to 63 characters. */
const idLength = 25;

/** Swarm reports the kernel's architecture names. */
const kernelArchNames: Readonly<Record<string, string>> = {
  amd64: "x86_64",
  arm64: "aarch64",
  arm: "armv7l",
};

/** Builds the context that Swarm would pass to a template of this task. */
export function buildTemplateContext(spec: ServiceSpec, task: TaskIdentity): TemplateContext {
  const { taskId = "{{.Task.ID}}", node, platform } = task;
  const name = `${spec.namespace}_${spec.name}`;
  const nodeId = node?.id.slice(-idLength) ?? "{{.Node.ID}}";
  const slot = runsPerNode(spec.mode) ? nodeId : String(task.slot);
  const arch = platform?.arch ?? "{{.Node.Platform.Architecture}}";
  const labels = {
    ...spec.labels,
    "com.docker.stack.namespace": spec.namespace,
    "com.docker.stack.image": spec.template.image,
  };
  return {
    // A service has no id other than its name.
    Service: { ID: name, Name: name, Labels: new Map(Object.entries(labels)) },
    Node: {
      ID: nodeId,
      Hostname: node?.name ?? "{{.Node.Hostname}}",
      Platform: {
        Architecture: kernelArchNames[arch] ?? arch,
        OS: platform?.os ?? "{{.Node.Platform.OS}}",
      },
    },
    Task: { ID: taskId, Name: `${name}.${slot}.${taskId}`, Slot: slot },
  };
}
