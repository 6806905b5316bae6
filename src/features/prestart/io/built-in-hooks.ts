import type { RuntimeInfo } from "../../../agent/runtime/index.ts";
import { filledIn } from "../../../model/spec/index.ts";
import { factsOfTask, withRealAddresses } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { withoutHttpPort } from "../../../proxy/controller/io/machine-ports.ts";

/** Tells a container what its file could not know: Swarm's templates, and the real addresses. */
export function fillIn(context: Pick<NodeContext, "state" | "runtime">): PrestartHook {
  let platform: RuntimeInfo | undefined;
  return async (request, { signal }) => {
    platform ??= await context.runtime.info({ signal });
    const state = context.state.get();
    const task = state.tasks.get(request.taskId);
    const spec = task && state.services.get(task.service)?.spec;
    const facts = factsOfTask(state, request.taskId, platform);
    if (spec === undefined || facts === undefined) throw new Error("Its service was removed.");
    const filled = filledIn(request.template, () => facts);
    return { ...request, template: withRealAddresses(state, spec, filled) };
  };
}

/** Keeps a container from binding the HTTP port, which the proxy holds. */
export function reserveHttpPort({ settings }: Pick<NodeContext, "settings">): PrestartHook {
  return async (request) => withoutHttpPort(request, settings.httpPort);
}
