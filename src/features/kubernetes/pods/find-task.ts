// Maps between tasks and the Pods as which they appear.

import type { IPod } from "kubernetes-models/v1/Pod";
import { splitServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { containersOf } from "../../../model/spec/index.ts";
import { type Task, tasksOf, templateOf } from "../../../model/state/index.ts";
import { podIdentity } from "../../../model/state/objects/pod-identity.ts";
import { objectsWithUid, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import type { PodIdentity } from "../../../model/state/task.ts";
import { escapeName, namespaceOf } from "../object.ts";
import type { View } from "../resource.ts";

type WithState = Pick<View, "state">;

/** Selects the pods of a Compose service. Its value is the service's escaped name. */
export const serviceLabel = "skein/service";

const newestFirst = (a: Task, b: Task) => (b.createdAtIndex ?? 0) - (a.createdAtIndex ?? 0);
const tasksByPodUid = groupIndex(
  (task: Task) => [task.pod?.uid ?? deriveUuid(task.id)],
  newestFirst,
);

/** Undefined for a Pod that has no node yet. */
export function findPodTask({ state }: WithState, pod: IPod): Task | undefined {
  const uid = pod.metadata?.uid ?? "";
  const [stored] = objectsWithUid(state, uid).values();
  if (stored !== undefined) return findBarePodTask({ state }, stored);
  return tasksByPodUid(state.tasks)
    .get(uid)
    ?.find((task) => podOfTask({ state }, task).namespace === namespaceOf(pod));
}

/** Ignores stopped tasks, which may belong to an earlier Pod of the same name. */
export function findBarePodTask({ state }: WithState, { service }: StoredObject): Task | undefined {
  const tasks = service ? tasksOf(state, service) : [];
  return tasks.filter(({ desired }) => desired === "running").sort(newestFirst)[0];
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
