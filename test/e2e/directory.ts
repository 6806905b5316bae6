import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The part of a test that a benchmark can also provide. */
export type TestScope = {
  teardown(end: () => void | Promise<void>): void;
  comment(line: string): void;
};

/**
 * Creates a directory that is removed with the test. It holds daemon sockets, whose paths are
 * limited to 107 bytes, which a fixture directory named after the test can exceed.
 */
export function shortDirectory(t: TestScope): string {
  const directory = mkdtempSync(join(tmpdir(), "skein-e2e-"));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
