import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Test } from "tap";

/**
 * Creates a directory that is removed with the test. It holds daemon sockets, whose paths are
 * limited to 107 bytes, which a fixture directory named after the test can exceed.
 */
export function shortDirectory(t: Test): string {
  const directory = mkdtempSync(join(tmpdir(), "skein-e2e-"));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
