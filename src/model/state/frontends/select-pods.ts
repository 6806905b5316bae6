// Resolves a frontend to its pods and their ports, and a pod to its frontends.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import type { Labels } from "../../spec/pods/label-selector.ts";
import type { SandboxSpec } from "../../spec/pods/sandbox-spec.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
  templateOf,
} from "../cluster-state.ts";
import { applyOverlay } from "../objects/pod-edits.ts";
import { isIdentityLabel, podHostname, podIdentity } from "../objects/pod-identity.ts";
import { recordsOf } from "../objects/stored-object.ts";
import type { PodIdentity, Task } from "../task.ts";
import { tasksOf } from "../task-indexes.ts";
import { compareFrontends, type Frontend } from "./frontend.ts";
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

/** The host name that a pod has in a frontend's DNS zone, if it asks for one. */
export function findPodHostname(pod: SelectedPod, frontend: Frontend) {
  return pod.sandbox.subdomain === frontend.name ? podHostname(pod.sandbox, pod) : undefined;
}

/** Lists the services of which a frontend may select pods. */
export function listCandidateServices(state: ClusterState, frontend: Frontend): readonly Service[] {
  const [rarest = []] = [...requiredTerms(frontend)]
    .map((term) => listServicesOffering(state, term))
    .sort((a, b) => a.length - b.length);
  return rarest.filter((service) => maySelect(frontend, offeredTerms(state, service)));
}

/** Lists the frontends that may select pods of a service. */
export function listCandidateFrontends(state: ClusterState, key: ServiceKey): readonly Frontend[] {
  const service = state.services.get(key);
  if (service?.spec.template.sandbox === undefined) return [];
  const index = frontendsByTerm(recordsOf(state, "frontend"));
  const offered = offeredTerms(state, service);
  const found = new Set(offered.values().flatMap((term) => index.get(term) ?? []));
  return [...found].filter((frontend) => maySelect(frontend, offered));
}

/** Whether a candidate selects a service's new pods or a present one, and not only its history. */
export function selectsService(
  state: ClusterState,
  frontend: Frontend,
  { spec }: Service,
): boolean {
  const { namespace, labels, template } = spec;
  const terms = [labels, template.sandbox?.labels ?? {}].flatMap((each) =>
    toTerms(namespace, each),
  );
  if (maySelect(frontend, new Set([namespace, ...terms]))) return true;
  return selectPods(state, frontend).some(({ task }) => task.service === serviceKeyOf(spec));
}

// Both directions use an inverted index. A term is a namespace, or a label in a namespace.

const compareServices = (a: Service, b: Service) => compareText(a.spec.name, b.spec.name);
const compareTasks = (a: Task, b: Task) => compareText(a.id, b.id);
const servicesByTerm = groupIndex(templateTerms, compareServices);
const tasksByAddedTerm = groupIndex(addedTerms, compareTasks);
const relabeledTasksByService = groupIndex(
  (task: Task) => (task.labelOverlay ? [task.service] : []),
  compareTasks,
);
const frontendsByTerm = groupIndex(requiredTerms, compareFrontends);
const termCache = new WeakMap<Service | Frontend | readonly Task[], ReadonlySet<string>>();
const noTerms: ReadonlySet<string> = new Set();

function maySelect(frontend: Frontend, offered: ReadonlySet<string>): boolean {
  return requiredTerms(frontend).isSubsetOf(offered);
}

function listServicesOffering(state: ClusterState, term: string): readonly Service[] {
  const byTemplate = servicesByTerm(state.services).get(term) ?? [];
  const tasks = tasksByAddedTerm(state.tasks).get(term);
  if (tasks === undefined) return byTemplate;
  const byEdit = tasks.flatMap((task) => state.services.get(task.service) ?? []);
  return [...new Set([...byTemplate, ...byEdit])].sort(compareServices);
}

/** The terms of a service's templates, and those that any of its pods was given later. */
function offeredTerms(state: ClusterState, service: Service): ReadonlySet<string> {
  const tasks = relabeledTasksByService(state.tasks).get(serviceKeyOf(service.spec));
  if (tasks === undefined) return templateTerms(service);
  const added = termCache.getOrInsertComputed(tasks, () => new Set(tasks.flatMap(addedTerms)));
  return templateTerms(service).union(added);
}

function addedTerms({ service, labelOverlay, held }: Task): readonly string[] {
  if (labelOverlay === undefined || held) return [];
  return toTerms(splitServiceKey(service).namespace, applyOverlay({}, labelOverlay));
}

function templateTerms(service: Service): ReadonlySet<string> {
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

/** Omits the labels that identify single pods, since templates do not reveal them. */
function toTerms(namespace: string, labels: Labels): readonly string[] {
  return Object.entries(labels).flatMap(([key, value]) =>
    isIdentityLabel(key) ? [] : `${namespace}/${key}=${value}`,
  );
}
