// Holds the snapshots of pools from which a backup reads.

import { type Abortable, assert } from "../../../lib/index.ts";
import type { BackupDeps } from "./backup-deps.ts";

type Pin = Awaited<ReturnType<NonNullable<BackupDeps["pools"]>["pinSnapshot"]>>;

export class PoolPins implements Disposable {
  readonly #pools: BackupDeps["pools"];
  readonly #byPool = new Map<string, Pin>();

  constructor({ pools }: BackupDeps) {
    this.#pools = pools;
  }

  /** Takes a snapshot, in place of any earlier one. */
  async take(pool: string, { signal }: Abortable): Promise<void> {
    assert(this.#pools, "a primary has pools");
    this.#release(pool);
    this.#byPool.set(pool, await this.#pools.pinSnapshot(pool, undefined, { signal }));
  }

  get(pool: string | undefined): Pin | undefined {
    return pool === undefined ? undefined : this.#byPool.get(pool);
  }

  releaseAll(): void {
    for (const pool of this.#byPool.keys()) this.#release(pool);
  }

  [Symbol.dispose](): void {
    this.releaseAll();
  }

  #release(pool: string): void {
    this.#byPool.get(pool)?.[Symbol.dispose]();
    this.#byPool.delete(pool);
  }
}
