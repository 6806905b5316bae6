// Resolves a frontend to its pods and their ports, and a pod to its frontends.

import type { ServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import type { PortSpec } from "../../spec/index.ts";
import type { Labels } from "../../spec/pods/label-selector.ts";
import type { SandboxSpec } from "../../spec/pods/sandbox-spec.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
  templateOf,
} from "../cluster-state.ts";
import { podHostname, podIdentity } from "../objects/pod-identity.ts";
import { recordsOf } from "../objects/stored-object.ts";
import type { PodIdentity, Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { compareFrontends, type Frontend, listPublishedPorts } from "./frontend.ts";
import type { FrontendPort } from "./frontend-record.ts";

export type SelectedPod = PodIdentity & { readonly task: Task; readonly sandbox: SandboxSpec };

/** Lists the pods that a frontend selects, by service and slot. They may be unready or stopping. */
export function selectPods(state: ClusterState, frontend: Frontend): readonly SelectedPod[] {
  const required = Object.entries(frontend.record.selector);
  return listCandidateServices(state, frontend)
    .flatMap(({ spec }) => tasksOf(state, serviceKeyOf(spec)))
    .flatMap((task) => {
      const sandbox = templateOf(state, task)?.sandbox;
      const pod = podIdentity(state, task);
      if (!sandbox || !pod || task.held || task.result) return [];
      return required.every(([key, value]) => pod.labels[key] === value)
        ? { ...pod, task, sandbox }
        : [];
    });
}

/** Undefined if the pod has no port of that name. A number needs no declaration. */
export function resolveTargetPort(
  { target, protocol }: FrontendPort,
  { ports }: SandboxSpec,
): number | undefined {
  if (typeof target === "number") return target;
  return ports.find((each) => each.name === target && each.protocol === protocol)?.port;
}

/** The ports that frontends publish for a service, with its pods' ports as their targets. */
export function listPortsPublishedFor(state: ClusterState, { spec }: Service): PortSpec[] {
  const { sandbox } = spec.template;
  if (sandbox === undefined) return [];
  return listCandidateFrontends(state, serviceKeyOf(spec)).flatMap(({ record }) =>
    record.ports.flatMap((port) => {
      const target = resolveTargetPort(port, sandbox);
      return target === undefined
        ? []
        : listPublishedPorts({ ...record, ports: [port] }).map((each) => ({ ...each, target }));
    }),
  );
}

/** The host name that a pod has in a frontend's DNS zone, if it asks for one. */
export function findPodHostname(pod: SelectedPod, frontend: Frontend) {
  return pod.sandbox.subdomain === frontend.name ? podHostname(pod.sandbox, pod) : undefined;
}

/** Lists the services of which a frontend may select pods. */
export function listCandidateServices(state: ClusterState, frontend: Frontend): readonly Service[] {
  const index = servicesByTerm(state.services);
  const [rarest = []] = [...requiredTerms(frontend)]
    .map((term) => index.get(term) ?? [])
    .sort((a, b) => a.length - b.length);
  return rarest.filter((service) => maySelect(frontend, service));
}

/** Lists the frontends that may select pods of a service. */
export function listCandidateFrontends(state: ClusterState, key: ServiceKey): readonly Frontend[] {
  const service = state.services.get(key);
  if (service?.spec.template.sandbox === undefined) return [];
  const index = frontendsByTerm(recordsOf(state, "frontend"));
  const found = new Set(
    offeredTerms(service)
      .values()
      .flatMap((term) => index.get(term) ?? []),
  );
  return [...found].filter((frontend) => maySelect(frontend, service));
}

// Both directions use an inverted index. A term is a namespace, or a label in a namespace.

const servicesByTerm = groupIndex(offeredTerms, (a, b) => compareText(a.spec.name, b.spec.name));
const frontendsByTerm = groupIndex(requiredTerms, compareFrontends);
const termCache = new WeakMap<Service | Frontend, ReadonlySet<string>>();
const noTerms: ReadonlySet<string> = new Set();

/** `podIdentity` adds these labels to single pods, so templates do not reveal them. */
const podLabelPattern =
  /^(?:(?:apps|batch|statefulset)\.kubernetes\.io\/|job-name$|controller-uid$)/;

function maySelect(frontend: Frontend, service: Service): boolean {
  return requiredTerms(frontend).isSubsetOf(offeredTerms(service));
}

function offeredTerms(service: Service): ReadonlySet<string> {
  const { namespace, labels, template } = service.spec;
  if (template.sandbox === undefined) return noTerms;
  return termCache.getOrInsertComputed(service, () => {
    const all = [labels, ...service.templates.values().map(({ sandbox }) => sandbox?.labels ?? {})];
    return new Set([namespace, ...all.flatMap((each) => toTerms(namespace, each))]);
  });
}

function requiredTerms(frontend: Frontend): ReadonlySet<string> {
  const { namespace, record } = frontend;
  return termCache.getOrInsertComputed(frontend, () => {
    if (Object.keys(record.selector).length === 0) return noTerms;
    const terms = toTerms(namespace, record.selector);
    return new Set(terms.length > 0 ? terms : [namespace]);
  });
}

function toTerms(namespace: string, labels: Labels): readonly string[] {
  return Object.entries(labels).flatMap(([key, value]) =>
    podLabelPattern.test(key) ? [] : `${namespace}/${key}=${value}`,
  );
}
