import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";

/** The state as a release would have stored it that did not know a field of task templates. */
export function withoutTemplateField(state: ClusterState, field: string): ClusterState {
  const strip = (template: ServiceSpec["template"]): ServiceSpec["template"] =>
    JSON.parse(JSON.stringify(template, (key, value) => (key === field ? undefined : value)));
  const services = new Map(state.services);
  for (const [key, service] of state.services) {
    const spec = { ...service.spec, template: strip(service.spec.template) };
    const templates = new Map([...service.templates].map(([n, each]) => [n, strip(each)]));
    services.set(key, { ...service, spec, templates });
  }
  return { ...state, services };
}
