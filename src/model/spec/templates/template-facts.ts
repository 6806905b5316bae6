import { runsPerNode } from "../service-queries.ts";
import type { ServiceSpec } from "../service-spec.ts";
import type { TemplateFacts } from "./fill-template.ts";

/** Which task of a service. What is not known yet stays a template, to be filled in later. */
type Whereabouts = {
  readonly slot: number;
  readonly taskId?: string | undefined;
  readonly node?: { readonly id: string; readonly name: string } | undefined;
  readonly platform?: { readonly os: string; readonly arch: string } | undefined;
};

/** Of Swarm's ids. Stacks count on it, as a host name has room for 63 characters. */
const idLength = 25;

/** Swarm tells what the kernel says. */
const kernelWords: Readonly<Record<string, string>> = {
  amd64: "x86_64",
  arm64: "aarch64",
  arm: "armv7l",
};

/** What Swarm would tell a template of this task. */
export function templateFacts(spec: ServiceSpec, where: Whereabouts): TemplateFacts {
  const { taskId = "{{.Task.ID}}", node, platform } = where;
  const name = `${spec.namespace}_${spec.name}`;
  const nodeId = node?.id.slice(-idLength) ?? "{{.Node.ID}}";
  const slot = runsPerNode(spec.mode) ? nodeId : String(where.slot);
  const arch = platform?.arch ?? "{{.Node.Platform.Architecture}}";
  const labels = {
    ...spec.labels,
    "com.docker.stack.namespace": spec.namespace,
    "com.docker.stack.image": spec.template.image,
  };
  return {
    // A service has no other identity than its name.
    Service: { ID: name, Name: name, Labels: new Map(Object.entries(labels)) },
    Node: {
      ID: nodeId,
      Hostname: node?.name ?? "{{.Node.Hostname}}",
      Platform: {
        Architecture: kernelWords[arch] ?? arch,
        OS: platform?.os ?? "{{.Node.Platform.OS}}",
      },
    },
    Task: { ID: taskId, Name: `${name}.${slot}.${taskId}`, Slot: slot },
  };
}
