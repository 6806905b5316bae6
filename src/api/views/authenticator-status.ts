// Diagnoses why a route's authenticator would not answer, for deploys, alerts and `skein why URL`.

import type { ServiceKey } from "../../lib/index.ts";
import { parseAuthUrl } from "../../model/spec/network/auth-url.ts";
import { findFrontend, findFrontendPort } from "../../model/state/frontends/frontend.ts";
import { describeObject } from "../../model/state/objects/stored-object.ts";
import { findAuthenticator, type HostRoute } from "../../proxy/index.ts";
import {
  type BackendStatus,
  type Cluster,
  deniesProxy,
  diagnoseFrontendPort,
  diagnoseServicePort,
  misconfigured,
} from "./backend-status.ts";

/** `key` is the service or frontend behind the route. Undefined without forward authentication. */
export function diagnoseAuthenticator(
  cluster: Cluster,
  key: ServiceKey,
  route: Pick<HostRoute, "host" | "options">,
): BackendStatus | undefined {
  const url = route.options?.forwardAuth && parseAuthUrl(route.options.forwardAuth.url);
  if (url === undefined) return undefined;
  const found = findAuthenticator(cluster.state, key, route);
  if (found === undefined) {
    return misconfigured(
      `its authenticator ${url.host ?? route.host} is no service or route that it may use`,
      "deploy the authenticator, and name it as http://SERVICE.NAMESPACE:PORT/PATH. One in another namespace must share a network with the route's service",
    );
  }
  const status = diagnoseTarget(cluster, found);
  if ("cause" in status)
    return { ...status, cause: `it cannot authenticate, since ${status.cause}` };
  const { autoscale, isStopped } = cluster.state.services.get(found.key)?.spec ?? {};
  const wakesOnRequest = autoscale?.min === 0 && !isStopped;
  if (status.kind !== "idle" || wakesOnRequest) return status;
  return misconfigured(
    "its authenticator has no replicas",
    "start the authenticator or scale it up",
  );
}

function diagnoseTarget(
  cluster: Cluster,
  { key, port, clients }: NonNullable<ReturnType<typeof findAuthenticator>>,
): BackendStatus {
  const service = cluster.state.services.get(key);
  if (service !== undefined) {
    return service.spec.template.exposedPorts.includes(Number(port))
      ? diagnoseServicePort(cluster, service, Number(port))
      : misconfigured(`the service ${key} does not expose port ${port}`, "add it to `expose`");
  }
  const frontend = findFrontend(cluster.state, key);
  const frontendPort = frontend && findFrontendPort(frontend.record, port);
  if (frontend === undefined || frontendPort === undefined)
    return misconfigured(
      `no such Service has the TCP port ${port}`,
      "correct the authenticator's URL",
    );
  if (deniesProxy(cluster.state, frontend, frontendPort, clients)) {
    return misconfigured(
      `a NetworkPolicy keeps it from the pods of the ${describeObject(frontend)}`,
      "allow ingress from the route's whole namespace",
    );
  }
  return diagnoseFrontendPort(cluster, frontend, frontendPort);
}
