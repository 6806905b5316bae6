// Edits the labels, annotations and deadline of a workload's Pod.

import type { IPod } from "kubernetes-models/v1/Pod";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import { type Labels, matchesSelector } from "../../../model/spec/pods/label-selector.ts";
import { nodeName, type Service, sameValue, type Task } from "../../../model/state/index.ts";
import { applyOverlay, computeOverlay } from "../../../model/state/objects/pod-edits.ts";
import {
  identifyPod,
  isIdentityLabel,
  podVersion,
} from "../../../model/state/objects/pod-identity.ts";
import { isIsolatedByLabels } from "../../../model/state/policies/task-policy.ts";
import type { Findings } from "../findings.ts";
import { type KubeObject, nameOf } from "../object.ts";
import { normalizeContent } from "../patch/managed-fields.ts";
import type { RequestContext, View } from "../resource.ts";
import { formatSelector, type KubeSelector, toSelector } from "../selectors.ts";
import { StatusError } from "../status.ts";
import { derivedWriteError } from "../workloads/compose-workloads.ts";
import { lastAppliedAnnotation } from "../workloads/revisions.ts";
import {
  findDocument,
  podTemplateOf,
  revisionHashLabel,
  templateHashLabel,
  workloadOf,
} from "../workloads/workload.ts";
import type { WithSpec } from "../workloads/workload-resource.ts";
import { withBarePodDefaults } from "./bare-pod-defaults.ts";
import { findPodTask, serviceLabel } from "./find-task.ts";
import { setPodDefaults } from "./pod-defaults.ts";
import { withoutTokenVolume } from "./token-volume.ts";

type Pod = WithSpec<IPod>;

const podType = { group: "", version: "v1", kind: "Pod" };
const controllerLabels = [templateHashLabel, revisionHashLabel, serviceLabel];
const maxDeadlineSeconds = 2 ** 31 - 1;

export async function editPod(pod: Pod, previous: Pod, context: RequestContext): Promise<void> {
  const { view, findings } = context;
  if (!sameValue(fixedPart(pod), fixedPart(previous))) throw derivedWriteError(view, previous);
  // Applying an exported Pod while it still runs changes nothing, and succeeds.
  if (sameValue(editablePart(pod), editablePart(previous))) return;
  const { task, service, template, sandbox } = findEditable(view, previous);
  const { labels = {}, annotations, managedFields } = pod.metadata ?? {};
  const changedLabels = Object.keys(computeOverlay(previous.metadata?.labels, labels));
  if (changedLabels.length > 0) {
    checkManagedLabels(findings, changedLabels);
    checkStillSelected(context, service, labels);
    warnOfUnenforcedPolicy(context, service, task, labels);
  }
  checkDeadlineChange(findings, pod.spec, previous.spec);
  if (findings.errors.length > 0) return;
  const { activeDeadlineSeconds: seconds } = pod.spec;
  const hasNewDeadline = seconds !== undefined && seconds !== previous.spec.activeDeadlineSeconds;
  await context.submit({
    kind: "edit_pod",
    service: task.service,
    taskId: task.id,
    labels: computeOverlay(identifyPod(service.spec, sandbox, task).labels, labels),
    annotations: computeOverlay(
      podTemplateOf(service, template).metadata?.annotations,
      annotations,
    ),
    ...(managedFields && { managers: JSON.stringify(managedFields) }),
    ...(hasNewDeadline && { deadlineMs: seconds * 1_000 }),
    basedOn: podVersion(view.state, task),
  });
}

/** Adds a task's edits to its Pod. The labels are already part of its identity. */
export function withEdits(pod: Pod, task: Task, { state }: View): Pod {
  const edit = state.podEdits?.get(task.id);
  if (edit === undefined) return pod;
  const { annotations: original = {}, ...metadata } = pod.metadata ?? {};
  const annotations = applyOverlay(original, edit.annotations);
  return {
    ...pod,
    metadata: {
      ...metadata,
      ...(Object.keys(annotations).length > 0 && { annotations }),
      ...(edit.managers && { managedFields: JSON.parse(edit.managers) }),
    },
    spec: {
      ...pod.spec,
      ...(task.deadlineMs && { activeDeadlineSeconds: task.deadlineMs / 1_000 }),
    },
  };
}

/** As in Kubernetes, a deadline can be set or shortened. */
export function checkDeadlineChange(findings: Findings, spec: IPodSpec, previous: IPodSpec): void {
  const { activeDeadlineSeconds: seconds } = spec;
  if (seconds === previous.activeDeadlineSeconds) return;
  const max = previous.activeDeadlineSeconds ?? maxDeadlineSeconds;
  if (seconds !== undefined && seconds >= 1 && seconds <= max) return;
  findings.invalid(
    "spec.activeDeadlineSeconds",
    seconds ?? "",
    `a Pod's deadline can only be set or shortened. Use 1 to ${max}`,
  );
}

/** A submitted Pod has been normalized and given defaults, and must not differ by that. */
function fixedPart(pod: Pod) {
  const { metadata: { finalizers, ownerReferences } = {}, spec } = structuredClone(pod);
  delete spec.activeDeadlineSeconds;
  setPodDefaults(spec);
  const metadata = {
    ...(finalizers && { finalizers }),
    ...(ownerReferences && { ownerReferences }),
  };
  return normalizeContent(podType, {
    metadata,
    spec: withoutTokenVolume(withBarePodDefaults(spec)),
  });
}

function editablePart({ metadata = {}, spec }: Pod) {
  const { [lastAppliedAnnotation]: _applied, ...annotations } = metadata.annotations ?? {};
  return { labels: metadata.labels ?? {}, annotations, deadline: spec.activeDeadlineSeconds };
}

/** @throws StatusError if the Pod has no task, or is of a Compose service or deleted workload. */
function findEditable(view: View, pod: Pod) {
  const task = findPodTask(view, pod);
  if (task === undefined) {
    const message = `Pod ${nameOf(pod)} has no node yet, and cannot be edited. Wait until it is scheduled, or change its workload.`;
    throw new StatusError("Conflict", message);
  }
  const service = task.held ? undefined : view.state.services.get(task.service);
  const template = service?.templates.get(task.revision);
  if (!service || !template?.sandbox) throw derivedWriteError(view, pod);
  return { task, service, template, sandbox: template.sandbox };
}

function checkManagedLabels(findings: Findings, changed: readonly string[]): void {
  for (const key of changed) {
    if (isIdentityLabel(key) || controllerLabels.includes(key))
      findings.forbidden("metadata.labels", `only Skein sets ${key}. Use a label of your own`);
  }
}

/**
 * Kubernetes would release such a pod and start another. Here it would keep its slot, so the
 * workload would count a replica that its Services no longer reach.
 */
function checkStillSelected({ view, findings }: RequestContext, service: Service, labels: Labels) {
  const { kind, name } = workloadOf(service);
  const document = findDocument<KubeObject & { spec?: { selector?: object } }>(view, service);
  const written = document?.spec?.selector ?? {};
  const selector: KubeSelector =
    kind === "ReplicationController" ? { matchLabels: written as Labels } : written;
  if (matchesSelector(toSelector(selector), labels)) return;
  findings.forbidden(
    "metadata.labels",
    `the ${kind} ${name} selects ${formatSelector(selector)}, and a Pod cannot leave its workload. To take it out of a Service, change a label that only the Service selects. To replace it, delete it`,
  );
}

/** The scheduler keeps an isolated pod off such a node, but this one is already placed. */
function warnOfUnenforcedPolicy(
  { view: { state, observations }, findings }: RequestContext,
  { spec }: Service,
  { nodeId }: Task,
  labels: Labels,
): void {
  if (!observations.reports.get(nodeId)?.lacksPodFilter) return;
  if (!isIsolatedByLabels(state, spec.namespace, labels)) return;
  findings.warn(
    "metadata.labels",
    `a NetworkPolicy selects these labels, but the Pod's node ${nodeName(state, nodeId)} cannot enforce it. See: skein doctor`,
  );
}
