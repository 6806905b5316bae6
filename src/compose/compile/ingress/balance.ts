import { omitEmpty } from "../../../model/spec/diff/omit-defaults.ts";
import { balanceStrategies } from "../../../model/spec/limits.ts";
import type { ServiceSpec } from "../../../model/spec/service-spec.ts";
import type { Section } from "../../load/section.ts";

/** Compiles `x-balance`, a service's load balancing options. */
export function compileBalance(service: Section): Pick<ServiceSpec, "balance"> {
  const section = service.child("x-balance");
  if (section === undefined) return {};
  const balance = omitEmpty({
    strategy: section.choice("strategy", balanceStrategies),
    preferLocal: section.number("prefer_local"),
    slowStartMs: section.durationMs("slow_start"),
    maxFails: section.integer("max_fails"),
    retryBudget: section.number("retry_budget"),
    isPerRequest: section.boolean("per_request"),
  });
  return Object.keys(balance).length === 0 ? {} : { balance };
}
