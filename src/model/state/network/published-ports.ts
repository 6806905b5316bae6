// Lists published ports, whether a service's spec declares them or a frontend does.

import type { ServiceKey } from "../../../lib/index.ts";
import type { PortSpec } from "../../spec/index.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { publishedByFrontends } from "../frontends/frontend.ts";
import { activeRules } from "../routes/active-rules.ts";
import { listFrontendKeys } from "../routes/backends.ts";
import { hasWebhookRules } from "../routes/webhook-rules.ts";
import { selectFromServices } from "../service-indexes.ts";
import { type ExposedPort, exposureOf, listExposures } from "./exposure.ts";

/** The ports of any owner and mode that lead to a service. Their targets are its container ports. */
export function listPortsLeadingTo(state: ClusterState, { spec }: Service): readonly ExposedPort[] {
  const key = serviceKeyOf(spec);
  const ports: ExposedPort[] = [];
  for (const owner of [key, ...listFrontendKeys(state, key)]) {
    for (const exposed of exposureOf(state, owner).ports) {
      const backend = exposed.backends.find(({ service }) => serviceKeyOf(service.spec) === key);
      if (backend !== undefined) ports.push({ ...exposed, port: backend.port });
    }
  }
  return ports;
}

/** The ports that every node publishes for a service. Those in mode `host` belong to its tasks. */
export function listPublishedPortsOf(state: ClusterState, service: Service): readonly PortSpec[] {
  return listPortsLeadingTo(state, service)
    .map(({ port }) => port)
    .filter(({ mode }) => mode === "ingress");
}

/** The ports that every node publishes, each with the key of its owner. */
export function listAllPublishedPorts(
  state: ClusterState,
): readonly (ExposedPort & { readonly key: ServiceKey })[] {
  return listExposures(state).flatMap(({ key, ports }) =>
    ports.filter(({ port }) => port.mode === "ingress").map((exposed) => ({ ...exposed, key })),
  );
}

const selectDeclared = selectFromServices(({ spec }) =>
  JSON.stringify([spec.ports, spec.template.hostPorts, spec.ingress.length > 0]),
);

/** For `selectChanges`: what decides on which ports the nodes take traffic from outside. */
export function selectExternalPorts(state: ClusterState): readonly unknown[] {
  return [
    selectDeclared(state),
    publishedByFrontends(state),
    activeRules(state).size > 0,
    hasWebhookRules(state),
  ];
}
