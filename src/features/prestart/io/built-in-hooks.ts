import type { RuntimeInfo } from "../../../agent/runtime/index.ts";
import { expandTaskTemplate } from "../../../model/spec/index.ts";
import { substituteClusterAddresses, taskTemplateContext } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { withoutHttpPort } from "../../../proxy/controller/io/host-ports.ts";

/**
 * A prestart hook that expands Swarm-style templates and substitutes real addresses in a
 * container's spec.
 */
export function createTemplatePrestart(
  context: Pick<NodeContext, "state" | "runtime">,
): PrestartHook {
  let platform: RuntimeInfo | undefined;
  return async (request, { signal }) => {
    platform ??= await context.runtime.info({ signal });
    const state = context.state.get();
    const task = state.tasks.get(request.taskId);
    const spec = task && state.services.get(task.service)?.spec;
    const facts = taskTemplateContext(state, request.taskId, platform);
    if (spec === undefined || facts === undefined)
      throw new Error("The task's service was removed. No action is needed.");
    // A pod's text stays as it was written.
    if (spec.template.sandbox) return request;
    const filled = expandTaskTemplate(request.template, () => facts);
    return { ...request, template: substituteClusterAddresses(state, spec, filled) };
  };
}

/** Keeps a container from binding the HTTP port, which the proxy holds. */
export function reserveHttpPort({ settings }: Pick<NodeContext, "settings">): PrestartHook {
  return async (request) => withoutHttpPort(request, settings.httpPort);
}
