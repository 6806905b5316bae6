import type { TaskTemplate } from "../spec/index.ts";
import type { Handlers } from "./contract.ts";
import type { ServiceView } from "./service-views.ts";

/**
 * The API for clients of version 0.1, which refuse a spec with a field that they do not know.
 * What they only look at comes without such fields. An export or a backup is submitted again, so
 * it stays whole, even if they cannot read it.
 */
export function forFirstClients(handlers: Handlers): Handlers {
  return {
    ...handlers,
    getService: async (request) => firstView(await handlers.getService(request)),
    listServices: async (request) => (await handlers.listServices(request)).map(firstView),
    async *watchServices(request) {
      for await (const views of handlers.watchServices(request)) yield views.map(firstView);
    },
  };
}

function firstView(view: ServiceView): ServiceView {
  const { network: _network, ...spec } = view.spec;
  const { networkMode: _mode, pod, ...main } = spec.template;
  const others = pod && { pod: { ...pod, others: pod.others.map(firstContainer) } };
  return { ...view, spec: { ...spec, template: { ...firstContainer(main), ...others } } };
}

function firstContainer<Container extends TaskTemplate>(container: Container): Container {
  const { healthCheck } = container;
  if (healthCheck?.test.kind !== "http") return container;
  const { host: _host, ...test } = healthCheck.test;
  return { ...container, healthCheck: { ...healthCheck, test } };
}
