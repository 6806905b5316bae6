// Has a running Redis write its data to its volume, before that is copied.

import { runHook } from "../../../../agent/hooks.ts";
import { containerLabels } from "../../../../agent/runtime/index.ts";
import { isSandbox } from "../../../../agent/runtime/sandbox.ts";
import { ApiError } from "../../../../api/contract/index.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { containersOf } from "../../../../model/spec/index.ts";
import { defaultCommandTimeoutMs } from "../../../../model/spec/storage/protection-defaults.ts";
import { redisSaveHook } from "../../../../model/state/backups/database-tools/redis.ts";
import { type Task, templateOf } from "../../../../model/state/index.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { type DataName, listWriters } from "./live-data.ts";

/**
 * Returns whether a server was asked.
 * @throws ApiError if one has not saved, since its files may then be empty or an hour old.
 */
export async function saveRedis(deps: VolumeDeps, data: DataName, { signal }: Abortable) {
  let hasAsked = false;
  for (const task of listWriters(deps, data)) {
    const template = templateOf(deps.state.get(), task);
    for (const { name, template: container } of template ? containersOf(template) : []) {
      const hook = redisSaveHook(container);
      const id = hook && (await findRunning(deps, task, name, { signal }));
      if (hook === undefined || id === undefined) continue;
      try {
        await runHook(deps, id, hook, { timeoutMs: defaultCommandTimeoutMs, signal });
      } catch (error) {
        signal.throwIfAborted();
        throw new ApiError(
          "conflict",
          `${task.service} has its latest writes only in memory, and did not save them. Start it with \`--appendonly yes\`, or give it its password as REDISCLI_AUTH. ${messageOf(error)}`,
        );
      }
      hasAsked = true;
    }
  }
  return hasAsked;
}

async function findRunning({ runtime }: VolumeDeps, task: Task, name: string, options: Abortable) {
  return (await runtime.list(options)).find(
    (container) =>
      container.taskId === task.id &&
      (container.labels[containerLabels.container] ?? name) === name &&
      !isSandbox(container) &&
      container.state.kind === "running",
  )?.id;
}
