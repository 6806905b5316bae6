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

  constructor(deps: IssuingDeps, host: string) {
    this.#deps = deps;
    this.#host = host;
    this.#stored = getStoredHost(deps.state.get(), host);
  }

  get record(): HostRecord {
    return this.#stored.record;
  }

  async write(record: HostRecord, { signal }: Abortable): Promise<void> {
    const changes = [{ host: this.#host, seen: this.#stored.version, record }];
    const version = await commitHttpsCommand(
      this.#deps,
      { kind: "put_hosts", changes },
      { signal },
    );
    this.#stored = { version, record };
  }
}
