// Writes the certificate records of host names to the Raft log.

import { type Abortable, CodedError } from "../../lib/index.ts";
import {
  getStoredHost,
  type HostRecord,
  type HttpsCommand,
  type StoredHost,
} from "../../model/state/index.ts";
import type { IssuingDeps } from "./types.ts";

/** Commits a command and returns its log index. @throws if it is rejected. */
export async function commitHttpsCommand(
  { submit }: Pick<IssuingDeps, "submit">,
  command: HttpsCommand,
  options: Abortable,
): Promise<number> {
  options.signal.throwIfAborted();
  const outcome = await submit(command, options);
  if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
  return outcome.index;
}

/**
 * Updates one host name's record by compare-and-swap, so a job fails if another writer changes it.
 */
export class HostRecordWriter {
  readonly #deps: IssuingDeps;
  readonly #host: string;
  #stored: StoredHost;
  #isWriting = false;

  constructor(deps: IssuingDeps, host: string) {
    this.#deps = deps;
    this.#host = host;
    this.#stored = getStoredHost(deps.state.get(), host);
  }

  get record(): HostRecord {
    return this.#stored.record;
  }

  /** Whether another writer has changed the record, so that the next write would fail. */
  get isOutdated(): boolean {
    // The state shows this writer's own change before `write` learns its version.
    if (this.#isWriting) return false;
    return getStoredHost(this.#deps.state.get(), this.#host).version > this.#stored.version;
  }

  async write(record: HostRecord, { signal }: Abortable): Promise<void> {
    const changes = [{ host: this.#host, seen: this.#stored.version, record }];
    this.#isWriting = true;
    try {
      const command = { kind: "put_hosts", changes } as const;
      this.#stored = { version: await commitHttpsCommand(this.#deps, command, { signal }), record };
    } finally {
      this.#isWriting = false;
    }
  }
}
