import { serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { ClusterState, Command, Service } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, template, updateTasks } from "../../builders.ts";

export const web = serviceKey("shop", "web");

/** An active release keeps the revision to which it would return. */
export const endRelease = updateTasks({ releases: { done: [web], failures: [], atMs: 9 } });

export function put(spec: Partial<ServiceSpec> = {}, nowMs = 5): Command {
  return { kind: "put_services", specs: [serviceSpec(spec)], nowMs };
}

export function putImage(image: string, update: Partial<ServiceSpec["update"]> = {}): Command {
  return put({ template: template({ image }), update: { ...serviceSpec().update, ...update } });
}

/** A cluster of n1 and n2 after these commands, the first of them at index 2. */
export function stateAfter(...commands: readonly Command[]): ClusterState {
  return applyAll(commands, clusterOf("n1", "n2"));
}

export function webAfter(...commands: readonly Command[]): Service {
  const service = stateAfter(...commands).services.get(web);
  if (service === undefined) throw new Error(`There is no ${web}.`);
  return service;
}

/** `accepted`, or the code and the message of the rejection. */
export function describeOutcome(state: ClusterState, command: Command): string {
  const { outcome } = apply(state, state.index + 1, command);
  return outcome.kind === "accepted" ? "accepted" : `${outcome.code}: ${outcome.message}`;
}
