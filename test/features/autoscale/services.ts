import { serviceKey } from "../../../src/lib/index.ts";
import type { AutoscaleSpec, ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  type Service,
  scalingVersion,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec } from "../../builders.ts";

export const web = serviceKey("shop", "web");
export const times = { windowMs: 1_000, cooldownMs: 3_000, idleMs: 4_000, holdMs: 30_000 };

export function up(
  autoscale: Partial<AutoscaleSpec> = {},
  more: Partial<ServiceSpec> = {},
): Command {
  const spec = serviceSpec({
    mode: { kind: "replicated", replicas: 1 },
    autoscale: { min: 0, max: 12, concurrency: 20, ...times, ...autoscale },
    ...more,
  });
  return { kind: "put_services", specs: [spec], nowMs: 0 };
}

export function clusterWith(...commands: readonly Command[]): ClusterState {
  return applyAll([...commands], clusterOf("n1", "n2"));
}

export function webIn(state: ClusterState): Service {
  const service = state.services.get(web);
  if (service === undefined) throw new Error(`there is no ${web}`);
  return service;
}

export function stepTo(replicas: number, state: ClusterState): Command {
  const basedOn = scalingVersion(webIn(state));
  const asleep = replicas === 0 && { ports: { tcp: [80], udp: [] } };
  return { kind: "autoscale_service", service: web, basedOn, replicas, reason: "So.", ...asleep };
}

export function scaledTo(replicas: number, state = clusterWith(up())): ClusterState {
  return applyAll([stepTo(replicas, state)], state);
}
