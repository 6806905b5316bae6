/**
 * The wait that a response asks for in `Retry-After`, which holds seconds or a date. A date is
 * compared with the response's own `Date`, because the two clocks may differ. The caller bounds it.
 */
export function parseRetryAfter(
  headers: Readonly<Record<string, unknown>>,
  nowMs: number,
): number | undefined {
  const text = String(headers["retry-after"]);
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1_000;
  const retryAtMs = Date.parse(text);
  if (Number.isNaN(retryAtMs)) return undefined;
  const sentAtMs = Date.parse(String(headers["date"]));
  return Math.max(0, retryAtMs - (Number.isNaN(sentAtMs) ? nowMs : sentAtMs));
}
