// Writes the certificate records of host names to the Raft log.

import { type Abortable, CodedError } from "../../lib/index.ts";
import {
  type HostRecord,
  type HttpsCommand,
  type StoredHost,
  storedHost,
} from "../../model/state/index.ts";
import type { IssuingParts } from "./parts.ts";

/** Commits a command and returns its log index. @throws if it is rejected. */
export async function agree(
  { submit }: Pick<IssuingParts, "submit">,
  command: HttpsCommand,
  wanted: Abortable,
): Promise<number> {
  wanted.signal.throwIfAborted();
  const outcome = await submit(command, wanted);
  if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
  return outcome.index;
}

/**
 * Updates one host name's record by compare-and-swap, so a job fails if another writer changes it.
 */
export class HostFile {
  readonly #parts: IssuingParts;
  readonly #host: string;
  #stored: StoredHost;

  constructor(parts: IssuingParts, host: string) {
    this.#parts = parts;
    this.#host = host;
    this.#stored = storedHost(parts.state.get(), host);
  }

  get record(): HostRecord {
    return this.#stored.record;
  }

  async write(record: HostRecord, { signal }: Abortable): Promise<void> {
    const changes = [{ host: this.#host, seen: this.#stored.version, record }];
    const version = await agree(this.#parts, { kind: "put_hosts", changes }, { signal });
    this.#stored = { version, record };
  }
}
