import { type ContainerRuntime, containerLabels } from "../../../agent/runtime/index.ts";
import type { ReadableCell } from "../../../lib/index.ts";
import { volumeSourcesOf } from "../../../model/spec/index.ts";
import { type ClusterState, templateOf, volumeSourceTasks } from "../../../model/state/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";

/**
 * A prestart hook that resolves `volumes_from` to containers on this node, and fails if one is
 * missing.
 */
export function findVolumeSources(context: {
  readonly state: ReadableCell<ClusterState>;
  readonly runtime: Pick<ContainerRuntime, "list">;
}): PrestartHook {
  return async (request, options) => {
    const state = context.state.get();
    const task = state.tasks.get(request.taskId);
    const template = task && templateOf(state, task);
    // Other containers of the pod may inherit the volumes indirectly, so they need the label too.
    if (volumeSourcesOf(template ?? request.template).length === 0) return request;
    const { volumeSources = [] } = request.template;
    const containers = await context.runtime.list(options);
    const namespace = (task && state.services.get(task.service)?.spec.namespace) ?? "";
    const found = volumeSources.map(({ service, container, readOnly }) => {
      const named = containers.filter(
        ({ labels }) => (labels[containerLabels.container] ?? "") === container,
      );
      const [source] = volumeSourceTasks(state, namespace, service).flatMap(({ id }) =>
        named.filter(({ taskId }) => taskId === id),
      );
      if (source !== undefined) return { containerId: source.id, readOnly };
      throw new Error(
        `volumes_from needs a container of ${namespace}/${service} on this node, and there is none. Start that service here, or share a named volume instead.`,
      );
    });
    return {
      ...request,
      labels: { ...request.labels, [containerLabels.hasVolumeSources]: "true" },
      volumesFrom: [...found, ...(request.volumesFrom ?? [])],
    };
  };
}
