// The sandbox container of a pod, and how the other containers join it.

import type { TaskContainer, TaskTemplate } from "../../model/spec/index.ts";
import { listHostAliases } from "../../model/spec/service-queries.ts";
import { pauseImage, sandboxName } from "../runtime/sandbox.ts";

/** The sandbox starts first, always restarts and stops last, like a sidecar. */
export function buildSandboxContainer(pod: TaskTemplate): TaskContainer {
  const { sandbox, networkMode, exposedPorts, hostPorts, restart } = pod;
  const template: TaskTemplate = {
    image: pauseImage,
    entrypoint: ["/pause"],
    user: "65535:65535",
    environment: {},
    labels: {},
    ...(networkMode && { networkMode }),
    exposedPorts,
    hostPorts: networkMode === undefined ? hostPorts : [],
    mounts: [],
    init: false,
    readOnlyRoot: true,
    capAdd: [],
    capDrop: ["ALL"],
    isHealthCheckDisabled: true,
    limits: {},
    reservations: {},
    restart,
    stopGracePeriodMs: 1_000,
    lifecycle: { isSidecar: true },
    sandbox,
    engine: {
      ipc: sandbox?.ipc ?? "shareable",
      sysctls: sandbox?.sysctls,
      extraHosts: sandbox?.hostAliases && listHostAliases(pod),
    },
  };
  return { name: sandboxName, role: "companion", template, startsAfterHealthy: [] };
}

/** Returns the container with the sandbox's namespaces, and without the ports that it holds. */
export function joinSandbox({ sandbox }: TaskTemplate, container: TaskContainer): TaskContainer {
  const { networkMode: _, ...own } = container.template;
  const shared = `service:${sandboxName}`;
  const pid = sandbox?.pid === "shared" ? shared : sandbox?.pid;
  const engine = { ...own.engine, ipc: sandbox?.ipc ?? shared, pid };
  return { ...container, template: { ...own, exposedPorts: [], hostPorts: [], engine } };
}
