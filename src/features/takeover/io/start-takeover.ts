// Starts Compose takeover: its handlers, and a prestart hook that refuses to run beside Compose on
// the same data.

import { containerLabels, type RuntimeErrorCode } from "../../../agent/runtime/index.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, CodedError, splitServiceKey } from "../../../lib/index.ts";
import { writtenStorage } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { composeServiceOf } from "../inventory.ts";
import { serveTakeover } from "../takeover-peers.ts";
import { takeoverHandlers } from "./takeover-handlers.ts";

export function startTakeover(context: NodeContext) {
  const peers = serveTakeover(context, context.runtime);
  return {
    handlers: bindHandlers(takeoverHandlers, { ...context, peers }),
    findFiles: async (sources: readonly string[], options: Abortable) =>
      await (await import("./survey.ts")).findFiles({ ...context, peers }, sources, options),
    prestart: refuseBesideCompose(context),
  };
}

/** Covers the starts that no deploy step precedes: restarts, restores and direct API calls. */
function refuseBesideCompose({ state, runtime }: NodeContext): PrestartHook {
  return async (request, options) => {
    const task = state.get().tasks.get(request.taskId);
    const written = task === undefined ? [] : writtenStorage(state.get(), task);
    if (task === undefined || written.length === 0) return request;
    const { namespace, name } = splitServiceKey(task.service);
    const service = request.labels[containerLabels.container] ?? name;
    for (const container of (await runtime.foreign?.list(options)) ?? []) {
      const compose = composeServiceOf(container);
      if (!container.isRunning || compose?.project !== namespace || compose.service !== service)
        continue;
      if (!container.mounts.some(({ source, isWritten }) => isWritten && written.includes(source)))
        continue;
      const summary = `Compose runs ${service} on the same data, in the container ${container.name}`;
      const remedy = "Stop that container";
      throw new CodedError<RuntimeErrorCode>("invalid_request", `${summary}. ${remedy}.`, {
        details: { summary, remedy },
      });
    }
    return request;
  };
}
