import { decodeReport, type NodeReport } from "../../src/model/state/index.ts";

/** More than the reports in flight at once when 1,000 nodes start. */
const maxCachedReports = 4_096;

const reportCache = new Map<string, NodeReport | undefined>();

/**
 * Decodes each report once for all simulated nodes. Equal bytes give an equal report, and
 * validation is half of a report's cost.
 */
export function decodeOnce(bytes: Uint8Array, owner: string): NodeReport | undefined {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
  const key = `${owner} ${text}`;
  if (reportCache.has(key)) return reportCache.get(key);
  if (reportCache.size >= maxCachedReports) reportCache.clear();
  const report = decodeReport(bytes, owner);
  reportCache.set(key, report);
  return report;
}
