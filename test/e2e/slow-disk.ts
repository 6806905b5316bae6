import type { AlertView } from "../../src/api/contract/index.ts";

/**
 * Test clusters share one disk, so this alert is true whenever it appears. A test that expects no
 * alerts either ignores it, or starts its daemons with `--timing=wan`, which tolerates such writes.
 */
export function isSlowDiskAlert({ id }: Pick<AlertView, "id">): boolean {
  return id.includes(":a-write-to-the-replicated-log");
}
