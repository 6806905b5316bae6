import { decodeReport, type NodeReport } from "../../src/model/state/index.ts";

/** Far more than the number of reports in flight at once. */
const maxCachedReports = 256;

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
