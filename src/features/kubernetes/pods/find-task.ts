// Maps between tasks and the Pods as which they appear.

import type { IPod } from "kubernetes-models/v1/Pod";
import { splitServiceKey, taskId } from "../../../lib/index.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { containersOf } from "../../../model/spec/index.ts";
import { type Task, templateOf } from "../../../model/state/index.ts";
import { podIdentity } from "../../../model/state/objects/pod-identity.ts";
import type { PodIdentity } from "../../../model/state/task.ts";
import { escapeName, namespaceOf } from "../object.ts";
import type { View } from "../resource.ts";

type WithState = Pick<View, "state">;

/** Selects the pods of a Compose service. Its value is the service's escaped name. */
export const serviceLabel = "skein/service";

/** Holds the id of a Pod's task. It is added on reading, and never stored. */
export const taskAnnotation = "skein/task";

/** Undefined for a Pod that has no node yet. */
export function findPodTask({ state }: WithState, pod: IPod): Task | undefined {
  const id = pod.metadata?.annotations?.[taskAnnotation];
  const task = id ? state.tasks.get(taskId(id)) : undefined;
  if (task === undefined) return undefined;
  const { namespace, uid } = podOfTask({ state }, task);
  return namespace === namespaceOf(pod) && uid === pod.metadata?.uid ? task : undefined;
}

export function podOfTask(
  { state }: WithState,
  task: Task,
): PodIdentity & { readonly namespace: string } {
  const { namespace, name } = splitServiceKey(task.service);
  const identity = podIdentity(state, task) ?? identifyComposePod(name, task.id);
  return { ...identity, namespace: escapeName(namespace) };
}

export function identifyComposePod(service: string, id: string): PodIdentity {
  const name = escapeName(service);
  return {
    name: `${name}-${id.slice(0, 7)}`,
    uid: deriveUuid(id),
    labels: { [serviceLabel]: name },
  };
}

/** The name of a container in its Pod. The only container of a task is named after its service. */
export function kubeContainerName(service: string, nativeName: string): string {
  return escapeName(nativeName || service);
}

/** The reverse of {@link kubeContainerName}. An unknown name is returned as it is. */
export function nativeContainerName({ state }: WithState, task: Task, name: string): string {
  const template = templateOf(state, task);
  const service = splitServiceKey(task.service).name;
  const names = template ? containersOf(template).map((each) => each.name) : [];
  return names.find((each) => kubeContainerName(service, each) === name) ?? name;
}
