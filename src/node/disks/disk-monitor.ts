// Checks file systems without letting a stuck disk hold up the daemon.

import { deadline, raceAbort } from "../../lib/async.ts";
import { type Abortable, Cell, type Clock } from "../../lib/index.ts";
import { sameValue } from "../../model/state/index.ts";
import type { CheckedFileSystem, FileSystem, FileSystemStatus } from "./file-system.ts";

/** A busy disk can take many seconds to sync, and must not cost its node new tasks. */
export const stuckAfterMs = 30_000;
/**
 * A call that hangs cannot be cancelled, and holds one of the four threads that do all of the
 * daemon's file IO. So no further file system is checked while this many calls hang.
 */
const maxHangingProbes = 2;

type Options = {
  readonly probe: (fileSystem: FileSystem) => Promise<FileSystemStatus>;
  readonly clock: Clock;
};

export class DiskMonitor {
  /** The last result for each file system. */
  readonly checked = new Cell<readonly CheckedFileSystem[]>([]);
  readonly #options: Options;
  /** The devices whose probe has not returned. */
  readonly #hanging = new Set<string>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Probes one at a time, and publishes each result at once. Calls must not overlap. */
  async check(fileSystems: readonly FileSystem[], { signal }: Abortable): Promise<void> {
    const known = new Map(this.checked.get().map((each) => [each.device, each]));
    const publish = () => {
      const next = fileSystems.flatMap(({ device }) => known.get(device) ?? []);
      if (!sameValue(next, this.checked.get())) this.checked.set(next);
    };
    publish();
    for (const fileSystem of fileSystems) {
      if (this.#hanging.has(fileSystem.device) || this.#hanging.size >= maxHangingProbes) continue;
      known.set(fileSystem.device, { ...fileSystem, ...(await this.#probe(fileSystem, signal)) });
      publish();
    }
  }

  async #probe(fileSystem: FileSystem, signal: AbortSignal): Promise<FileSystemStatus> {
    const { probe, clock } = this.#options;
    using limit = deadline(clock, { timeoutMs: stuckAfterMs, signal });
    this.#hanging.add(fileSystem.device);
    const result = probe(fileSystem).finally(() => this.#hanging.delete(fileSystem.device));
    try {
      return await raceAbort(result, limit.signal);
    } catch (error) {
      if (signal.aborted || !limit.signal.aborted) throw error;
      return { fault: "stuck" };
    }
  }
}
