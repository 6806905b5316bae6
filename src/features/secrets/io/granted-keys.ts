// Caches on disk the data keys that voters have granted to this node.

import { readFileSync } from "node:fs";
import { z } from "zod";
import { codeOf, type Logger, messageOf, type NodeId } from "../../../lib/index.ts";
import { removeFileSync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { dataKeyId } from "../../../model/state/keys/sealed-key.ts";
import { keysNeededOn } from "../index.ts";

const grantSchema = z.object({
  /** The data key, sealed for this node. */
  key: z.string(),
  /** The log index at which it was needed. An older state cannot show that it is obsolete. */
  index: z.number(),
});
type Grant = z.infer<typeof grantSchema>;

/**
 * Maps the data keys in the replicated state to copies sealed for this node. They are persisted, so
 * that tasks can start after a reboot while no voter is reachable.
 */
export class GrantedKeys {
  readonly #file: string;
  readonly #logger: Logger;
  /** By the id of the data key, so that a grant outlasts a rotation of the cluster key. */
  readonly #grants = new Map<string, Grant & { readonly committedKey: string }>();

  constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    try {
      const stored = z
        .record(z.string(), grantSchema)
        .parse(JSON.parse(readFileSync(file, "utf8")));
      for (const [key, grant] of Object.entries(stored))
        this.add(key, grant, { isSavedLater: true });
    } catch (error) {
      if (codeOf(error) !== "ENOENT")
        logger.warn({ file }, "key cache unreadable; keys will be requested from voters");
    }
  }

  get(committedKey: string): string | undefined {
    return this.#grants.get(dataKeyId(committedKey))?.key;
  }

  add(committedKey: string, grant: Grant, { isSavedLater = false } = {}): void {
    this.#grants.set(dataKeyId(committedKey), { ...grant, committedKey });
    if (!isSavedLater) this.save();
  }

  prune(state: ClusterState, self: NodeId): void {
    const { size } = this.#grants;
    if (size === 0) return;
    const needed = new Set(keysNeededOn(state, self).values().map(dataKeyId));
    for (const [id, { index }] of this.#grants) {
      if (index <= state.index && !needed.has(id)) this.#grants.delete(id);
    }
    if (this.#grants.size < size) this.save();
  }

  clear(): void {
    this.#grants.clear();
    this.save();
  }

  /** Only logs failures: a full disk must not prevent a container from starting. */
  save(): void {
    const entries = this.#grants
      .values()
      .map(({ committedKey, ...grant }) => [committedKey, grant]);
    try {
      if (this.#grants.size === 0) removeFileSync(this.#file);
      else writeFileAtomicSync(this.#file, JSON.stringify(Object.fromEntries(entries)));
    } catch (error) {
      this.#logger.warn(
        { error: messageOf(error) },
        "failed to save key cache, so a restart may need a voter for keys; check the disk of the data directory",
      );
    }
  }
}
