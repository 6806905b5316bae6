import type { RuntimeInfo } from "../../../agent/runtime/index.ts";
import { filledIn } from "../../../model/spec/index.ts";
import { factsOfTask, withRealAddresses } from "../../../model/state/index.ts";
import type { Base } from "../../../node/base.ts";
import type { Preparation, SupplyParts } from "./supply.ts";

/** Tells a container what its file could not know: Swarm's templates, and the real addresses. */
export function fillIn({ store }: Base, { runtime }: SupplyParts): Preparation {
  let platform: RuntimeInfo | undefined;
  return async (request, { signal }) => {
    platform ??= await runtime.info({ signal });
    const state = store.state.get();
    const task = state.tasks.get(request.taskId);
    const spec = task && state.services.get(task.service)?.spec;
    const facts = factsOfTask(state, request.taskId, platform);
    if (spec === undefined || facts === undefined) throw new Error("Its service was removed.");
    const filled = filledIn(request.template, () => facts);
    return { ...request, template: withRealAddresses(state, spec, filled) };
  };
}
