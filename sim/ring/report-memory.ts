import { decodeReport, type NodeReport } from "../../src/model/state/index.ts";

/** Far more than are on their way at once. */
const maxRemembered = 256;

const remembered = new Map<string, NodeReport | undefined>();

/**
 * Every node of a ring decodes each report; to the same bytes it is the same report, and half of
 * what a report costs is that it is not trusted.
 */
export function decodeOnce(bytes: Uint8Array, owner: string): NodeReport | undefined {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
  const key = `${owner} ${text}`;
  if (remembered.has(key)) return remembered.get(key);
  if (remembered.size >= maxRemembered) remembered.clear();
  const report = decodeReport(bytes, owner);
  remembered.set(key, report);
  return report;
}
