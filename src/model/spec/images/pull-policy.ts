import { parseDuration } from "../../../lib/units.ts";

const periods = new Map([
  ["always", "every_0s"],
  ["daily", "every_1d"],
  ["weekly", "every_1w"],
]);

/**
 * How long a resolved tag stays valid under a `pull_policy`. Undefined if it is never resolved
 * again.
 */
export function refreshAfterMs(policy = ""): number | undefined {
  const period = periods.get(policy) ?? policy;
  const [, duration = ""] = /^every_((?:\d{1,12}[smhdw]){1,5})$/.exec(period) ?? [];
  return parseDuration(duration);
}

/** Whether the policy forbids contacting a registry. */
export function neverPulls(policy: string | undefined): boolean {
  return policy === "never" || policy === "build";
}
