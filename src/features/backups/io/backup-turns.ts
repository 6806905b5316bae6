// Lets a node do one thing at a time that writes to repositories and to the status of backups.

import type { Abortable } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";

export class BackupTurns {
  readonly #turn = new Semaphore(1);
  readonly #ready: Promise<void>;
  #activity: string | undefined;

  /** No turn begins before `ready`. */
  constructor(ready: Promise<void>) {
    this.#ready = ready;
  }

  /** `activity` is what those who wait for this turn are told, as in "the backup of shop". */
  async acquire(
    activity: string,
    { signal, onWait }: Abortable & { readonly onWait?: (activity: string) => void },
  ): Promise<Disposable> {
    await this.#ready;
    if (this.#activity !== undefined) onWait?.(this.#activity);
    const turn = new DisposableStack();
    turn.use(await this.#turn.acquire({ signal }));
    this.#activity = activity;
    turn.defer(() => {
      this.#activity = undefined;
    });
    return turn;
  }
}
