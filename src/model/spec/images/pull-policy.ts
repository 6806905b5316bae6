import { parseDuration } from "../../../lib/units.ts";

const periods = new Map([
  ["always", "every_0s"],
  ["daily", "every_1d"],
  ["weekly", "every_1w"],
]);

/** How long a registry's word on a tag holds; undefined where the policy never asks again. */
export function refreshAfterMs(policy = ""): number | undefined {
  const period = periods.get(policy) ?? policy;
  // The policy is stored as text, and 0.2 nodes read only whole numbers of these units.
  const [, duration = ""] = /^every_((?:\d{1,12}[smhdw]){1,5})$/.exec(period) ?? [];
  return parseDuration(duration);
}

/** Whether no registry may be asked. */
export function neverPulls(policy: string | undefined): boolean {
  return policy === "never" || policy === "build";
}
