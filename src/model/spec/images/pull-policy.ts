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
