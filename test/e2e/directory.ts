import { globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describeOnTimeout, formatLogTail } from "../until.ts";

/** The part of a test that a benchmark can also provide. */
export type TestScope = {
  teardown(end: () => void | Promise<void>): void;
  comment(line: string): void;
};

/**
 * Creates a directory that is removed with the test. It holds daemon sockets, whose paths are
 * limited to 107 bytes, which a fixture directory named after the test can exceed.
 *
 * A wait that times out prints the logs in it, which include those of loopback daemons.
 */
export function shortDirectory(t: TestScope): string {
  const directory = mkdtempSync(join(tmpdir(), "skein-e2e-"));
  const stopDescribing = describeOnTimeout(() => describeLogs(directory));
  t.teardown(() => {
    stopDescribing();
    rmSync(directory, { recursive: true, force: true });
  });
  return directory;
}

function describeLogs(directory: string): string {
  // A daemon's log is beside its data directory, which some tests put in a folder of its own.
  const files = globSync(["*.log", "*/*.log"], { cwd: directory }).toSorted();
  return files
    .map((file) => formatLogTail(file, readFileSync(join(directory, file), "utf8")))
    .join("\n");
}
