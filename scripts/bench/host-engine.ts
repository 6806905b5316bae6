// The engine of the benchmarks whose daemons run directly on this host.

import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { whyNoDocker } from "../../test/agent/runtime/docker-fixture.ts";
import { ensureHostEngine } from "../engines/start.ts";
import { UnableToRun } from "./errors.ts";

/** Provides an engine with the test image. One that had to be started is stopped by `cleanup`. */
export async function useHostEngine(
  cleanup: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<void> {
  const { path } = cleanup.use(await mkdtempDisposable(join(tmpdir(), "skein-dockerd-")));
  await ensureHostEngine({ logFile: join(path, "dockerd.log"), cleanup, signal });
  const problem = await whyNoDocker();
  if (problem !== undefined) throw new UnableToRun(`This load has containers, but ${problem}`);
}
