import { asFirstSpec } from "../../model/spec/index.ts";
import { keyOf } from "../../model/state/index.ts";
import type { Handlers } from "../contract/contract.ts";
import { ApiError } from "../contract/problem.ts";
import type { ServiceView } from "../contract/workloads/services.ts";

/**
 * The API for clients of version 0.1, which refuse a spec with a field that they do not know.
 * What they only look at comes without such fields. An export or a backup is submitted again, so
 * it is whole or refused.
 */
export function forFirstClients(handlers: Handlers): Handlers {
  return {
    ...handlers,
    backup: async (request) => {
      const backup = await handlers.backup(request);
      const newer = backup.services.find((spec) => asFirstSpec(spec).newer.length > 0);
      if (newer === undefined) return backup;
      throw new ApiError(
        "conflict",
        `Service ${keyOf(newer)} has settings that Skein 0.1 cannot read. Upgrade this client; another program has to send a User-Agent header.`,
      );
    },
    // They refuse a list with a role that they do not know.
    listTokens: async (request) =>
      (await handlers.listTokens(request)).filter(
        ({ role }) => role !== "viewer" && role !== "deploy",
      ),
    getService: async (request) => firstView(await handlers.getService(request)),
    listServices: async (request) => (await handlers.listServices(request)).map(firstView),
    async *watchServices(request) {
      for await (const views of handlers.watchServices(request)) yield views.map(firstView);
    },
  };
}

function firstView(view: ServiceView): ServiceView {
  return { ...view, spec: asFirstSpec(view.spec).spec };
}
