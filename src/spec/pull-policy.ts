import type { Section } from "./section.ts";

const unitMs: Readonly<Record<string, number>> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};
const periods = new Map([
  ["always", "every_0s"],
  ["daily", "every_1d"],
  ["weekly", "every_1w"],
]);

/** How long a registry's word on a tag holds; undefined where the policy never asks again. */
export function refreshAfterMs(policy = ""): number | undefined {
  const period = periods.get(policy) ?? policy;
  if (!/^every_(?:\d{1,12}[smhdw]){1,5}$/.test(period)) return undefined;
  const parts = [...period.matchAll(/(\d+)([smhdw])/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (unitMs[unit] ?? 0), 0);
}

/** Whether no registry may be asked. */
export function neverPulls(policy: string | undefined): boolean {
  return policy === "never" || policy === "build";
}

/** Nothing for the default. */
export function compilePullPolicy(service: Section): { readonly pullPolicy?: string } {
  const afterMs = service.durationMs("pull_refresh_after");
  const policy = service.text("pull_policy") ?? (afterMs === undefined ? "missing" : "refresh");
  if (policy === "missing" || policy === "if_not_present") return {};
  if (policy === "refresh") return { pullPolicy: `every_${Math.ceil((afterMs ?? 0) / 1_000)}s` };
  if (!neverPulls(policy) && refreshAfterMs(policy) === undefined) {
    service.reject(
      "pull_policy",
      "`missing`, `always`, `never`, `build`, `daily`, `weekly` or a time such as `every_12h`",
    );
  }
  return { pullPolicy: policy };
}
