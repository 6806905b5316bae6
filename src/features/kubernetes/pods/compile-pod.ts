// Compiles a pod spec to a task template, and to the settings that belong to its service.

import type { IContainer } from "kubernetes-models/v1/Container";
import { maxPodContainers } from "../../../model/spec/limits.ts";
import { withPublicPorts } from "../../../model/spec/network/public-ports.ts";
import type { SandboxSpec } from "../../../model/spec/pods/sandbox-spec.ts";
import type { PodContainer, ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { compileLifecycle } from "./compile-lifecycle.ts";
import { compilePlacement } from "./compile-placement.ts";
import { compilePorts, listPublicHostPorts } from "./compile-ports.ts";
import { compileResources } from "./compile-resources.ts";
import { compileSandbox } from "./compile-sandbox.ts";
import { compileSecurity } from "./compile-security.ts";
import { compileFsGroup, compileMounts } from "./compile-storage.ts";
import { compileAccount, compileValues } from "./compile-values.ts";
import { mergeParts, type PodContext } from "./pod-context.ts";

const restartConditions = { Always: "any", OnFailure: "on-failure", Never: "none" } as const;
const pullPolicies = { Always: "always", IfNotPresent: undefined, Never: "never" } as const;

/** The images of the result are not pinned yet. */
export function compilePod(
  pod: PodContext,
  identity: Pick<SandboxSpec, "source" | "naming">,
): TaskTemplate {
  const { spec, path, labels, annotations, findings } = pod;
  const compileAll = (field: "containers" | "initContainers", role: PodContainer["role"]) =>
    (spec[field] ?? []).map((each, i) =>
      compileContainer(each, `${path}.${field}[${i}]`, role, pod),
    );
  const [first, ...companions] = compileAll("containers", "companion");
  if (first === undefined) throw new Error("A valid pod spec has a container.");
  const { name, role: _role, ...main } = first;
  const others = [...compileAll("initContainers", "init"), ...companions];
  if (others.length > maxPodContainers) {
    const detail = `a pod has at most ${maxPodContainers + 1} containers, including init containers. Split it`;
    findings.forbidden(`${path}.containers`, detail);
  }
  const sandbox = { ...identity, labels, annotations, ports: [] };
  return mergeParts<TaskTemplate>({ ...main, pod: { main: name, others }, sandbox }, [
    { sandbox: { hostname: spec.hostname || undefined, subdomain: spec.subdomain || undefined } },
    compilePlacement(pod),
    compileFsGroup(pod),
    compilePorts(pod),
    compileAccount(pod),
    compileSandbox(pod),
  ]);
}

function compileContainer(
  container: IContainer,
  path: string,
  role: PodContainer["role"],
  pod: PodContext,
): PodContainer {
  const { restartPolicy = "Always", terminationGracePeriodSeconds = 30 } = pod.spec;
  const { name, image = "", command, args, stdin, tty } = container;
  const base: PodContainer = {
    name,
    role,
    image: image.trim(),
    environment: {},
    labels: {},
    exposedPorts: [],
    hostPorts: [],
    mounts: [],
    init: false,
    readOnlyRoot: false,
    capAdd: [],
    capDrop: [],
    isHealthCheckDisabled: true,
    limits: {},
    reservations: {},
    restart: { condition: restartConditions[restartPolicy], delayMs: 0, windowMs: 0 },
    stopGracePeriodMs: Math.max(0, terminationGracePeriodSeconds) * 1_000,
  };
  return mergeParts(base, [
    {
      pullPolicy: pullPolicies[container.imagePullPolicy ?? "IfNotPresent"],
      entrypoint: command?.length ? command : undefined,
      command: args?.length ? args : undefined,
      workingDirectory: container.workingDir || undefined,
      engine: stdin || tty ? { openStdin: stdin, tty } : undefined,
    },
    compileMounts(container, path, pod),
    compileResources(container, path, pod),
    compileValues(container, path, pod),
    compileLifecycle(container, path, pod),
    compileSecurity(container, pod),
  ]);
}

/** Adds what the pod spec says about its service. Unlike the template, every write renews it. */
export function withPodSettings(service: ServiceSpec, pod: PodContext): ServiceSpec {
  return withPublicPorts(mergeParts(service, []), listPublicHostPorts(pod));
}
