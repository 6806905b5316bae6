// The interface to the short pauses in which a backup copies the files of running containers.

import type { Abortable } from "../../lib/index.ts";

export type PausableContainer = { readonly id: string; readonly pid?: number | undefined };

/** Disposal lets the containers continue. */
export type Pause = AsyncDisposable & {
  /** Whether no process of the containers has run since the pause began. */
  isHeld(): boolean;
};

/**
 * The engine is not told of these pauses, so listings show the containers as running. A pause ends
 * at its limit even if the daemon has died or hangs.
 */
export interface ContainerPauses {
  /** False if the daemon cannot see its processes, or may not stop them. */
  canPause(container: PausableContainer): boolean;
  /** The ids of a container's processes on the host. */
  listProcesses(container: PausableContainer): Promise<readonly number[]>;
  /**
   * Resolves once all processes have stopped, or the limit has passed. A container that somebody
   * else has paused stays so afterwards.
   */
  pause(
    containers: readonly PausableContainer[],
    options: Abortable & { readonly limitMs: number },
  ): Promise<Pause>;
  /**
   * Whether any container was paused between these times of the wall clock. A check that has failed
   * meanwhile says nothing about a container, not even about a client of the paused one.
   */
  overlaps(startMs: number, endMs: number): boolean;
}
