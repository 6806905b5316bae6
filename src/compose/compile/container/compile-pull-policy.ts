import { neverPulls, refreshAfterMs } from "../../../model/spec/images/pull-policy.ts";
import type { Section } from "../../load/section.ts";

/** Compiles `pull_policy` and `pull_refresh_after`. Omits the default policy. */
export function compilePullPolicy(service: Section): { readonly pullPolicy?: string } {
  const afterMs = service.durationMs("pull_refresh_after");
  const policy = service.text("pull_policy") ?? (afterMs === undefined ? "missing" : "refresh");
  if (policy === "missing" || policy === "if_not_present") return {};
  if (policy === "refresh") return { pullPolicy: `every_${Math.ceil((afterMs ?? 0) / 1_000)}s` };
  if (!neverPulls(policy) && refreshAfterMs(policy) === undefined) {
    service.reject(
      "pull_policy",
      "`missing`, `always`, `never`, `build`, `daily`, `weekly` or an interval such as `every_12h`",
    );
  }
  return { pullPolicy: policy };
}
