import { balanceStrategies } from "./limits.ts";
import { duration, present } from "./render-values.ts";
import type { Section } from "./section.ts";
import type { IngressRule, Json, ServiceSpec } from "./service-spec.ts";

/** `x-balance`; nothing where it says nothing. */
export function compileBalance(service: Section): Pick<ServiceSpec, "balance"> {
  const section = service.child("x-balance");
  if (section === undefined) return {};
  const balance = present({
    strategy: section.choice("strategy", balanceStrategies),
    preferLocal: section.number("prefer_local"),
    slowStartMs: section.durationMs("slow_start"),
    maxFails: section.integer("max_fails"),
    retryBudget: section.number("retry_budget"),
    isPerRequest: section.boolean("per_request"),
  });
  return Object.keys(balance).length === 0 ? {} : { balance };
}

export function renderBalance({ balance = {} }: ServiceSpec): Readonly<Record<string, Json>> {
  return present({
    strategy: balance.strategy,
    prefer_local: balance.preferLocal,
    slow_start: balance.slowStartMs === undefined ? undefined : duration(balance.slowStartMs),
    max_fails: balance.maxFails,
    retry_budget: balance.retryBudget,
    per_request: balance.isPerRequest,
  });
}

export type RouteClaim = {
  readonly spec: Pick<ServiceSpec, "namespace" | "name">;
  readonly rule: IngressRule;
};

/** Whether both may have one host name and path: two services of a namespace, each with a weight. */
export function mayShareRoute(one: RouteClaim, other: RouteClaim): boolean {
  return (
    one.spec.namespace === other.spec.namespace &&
    one.spec.name !== other.spec.name &&
    [one, other].every(({ rule }) => rule.options?.weight !== undefined)
  );
}
