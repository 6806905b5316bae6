import { serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { volumeSourcesOf } from "../../../model/spec/index.ts";
import { hasStableNames } from "../../../model/spec/pods/pod-update.ts";
import { rendezvousPaths } from "../../../model/spec/storage/data-paths.ts";
import {
  type Service,
  storageOfTask,
  type Task,
  tasksOnNode,
  templateOf,
} from "../../../model/state/index.ts";
import type { SchedulerView } from "../../../scheduler/index.ts";
import { mayHoldFiles } from "../disruption.ts";

/** Says why a rebalance never moves a task. The result follows the name of its service. */
export function findPinningReason(
  view: SchedulerView,
  { spec }: Service,
  task: Task,
): string | undefined {
  const { template, failover } = spec;
  if (spec.placement.strategy === "pack") return "has the pack strategy";
  const mountsData = storageOfTask(view.state, task).some(({ kind, isWritten, isRoaming }) =>
    kind === "synced" ? isWritten && !isRoaming : kind !== "image",
  );
  if (mountsData || mayHoldFiles(view, task)) return "has a volume, host path or writable folder";
  if (volumeSourcesOf(template).length > 0 || lendsVolumes(view, task))
    return "shares its mounts through volumes_from";
  if (template.hostPorts.length > 0 || rendezvousPaths(template).length > 0)
    return "uses ports, sockets or namespaces of its host";
  if (spec.update.order === "stop-first" || failover?.isFenced || hasStableNames(spec))
    return "stops a task before it starts the next";
  return failover?.reconnect === "keep-original" ? "keeps its original tasks" : undefined;
}

function lendsVolumes({ state }: SchedulerView, task: Task): boolean {
  return tasksOnNode(state, task.nodeId).some((other) =>
    volumeSourcesOf(templateOf(state, other) ?? {}).some(
      ({ service }) =>
        serviceKey(splitServiceKey(other.service).namespace, service) === task.service,
    ),
  );
}
