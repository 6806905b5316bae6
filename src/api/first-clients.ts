import { keyOf, sameValue } from "../cluster/index.ts";
import type { ServiceSpec, TaskTemplate } from "../spec/index.ts";
import type { Handlers } from "./contract.ts";
import { ApiError } from "./problem.ts";
import type { ServiceView } from "./service-views.ts";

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
      const newer = backup.services.find((spec) => !sameValue(spec, firstSpec(spec)));
      if (newer === undefined) return backup;
      throw new ApiError(
        "conflict",
        `Service ${keyOf(newer)} has settings that Skein 0.1 cannot read. Upgrade this client; another program has to send a User-Agent header.`,
      );
    },
    getService: async (request) => firstView(await handlers.getService(request)),
    listServices: async (request) => (await handlers.listServices(request)).map(firstView),
    async *watchServices(request) {
      for await (const views of handlers.watchServices(request)) yield views.map(firstView);
    },
  };
}

function firstView(view: ServiceView): ServiceView {
  return { ...view, spec: firstSpec(view.spec) };
}

function firstSpec({ network: _network, ...spec }: ServiceSpec): ServiceSpec {
  const { networkMode: _mode, pod, ...main } = spec.template;
  const others = pod && { pod: { ...pod, others: pod.others.map(firstContainer) } };
  return { ...spec, template: { ...firstContainer(main), ...others } };
}

function firstContainer<Container extends TaskTemplate>(container: Container): Container {
  const { healthCheck } = container;
  if (healthCheck?.test.kind !== "http") return container;
  const { host: _host, ...test } = healthCheck.test;
  return { ...container, healthCheck: { ...healthCheck, test } };
}
