// This host's planned shutdown, as the daemon's components see it. It needs no quorum.

import type { TaskMode } from "../../agent/shutdown.ts";
import { type Abortable, Cell } from "../../lib/index.ts";
import type { DaemonStop } from "../../model/state/replication/daemon-stop.ts";

/**
 * When a step runs. The steps of one stage run concurrently.
 * - `withdraw`: at once, while everything still serves. Turns outside traffic away.
 * - `handover`: once the cluster has recorded the shutdown, while tasks move. Skipped or aborted
 *   without a quorum.
 * - `flush`: after the remaining tasks have stopped, while peers can still be reached.
 * - `release`: instead of these, when only the daemon stops. Its options say how.
 */
export type ShutdownStage = "withdraw" | "handover" | "flush" | "release";

export type StepOptions = Abortable & { readonly stop?: DaemonStop };

export type ShutdownStep = {
  readonly stage: ShutdownStage;
  /** For the log, such as "release the floating address". */
  readonly name: string;
  /** Aborted at its stage's time limit. A failure is logged, and the shutdown continues. */
  readonly run: (options: StepOptions) => Promise<void>;
};

/** Kept only in memory: a daemon that starts, as after a boot, is not shutting down. */
export class HostShutdown {
  /** Becomes false again if the shutdown is cancelled. Whatever a step gave up must then return. */
  readonly isActive = new Cell(false);
  readonly taskMode = new Cell<TaskMode>("normal");
  readonly #steps: ShutdownStep[] = [];

  addStep(step: ShutdownStep): void {
    this.#steps.push(step);
  }

  stepsOf(stage: ShutdownStage): readonly ShutdownStep[] {
    return this.#steps.filter((step) => step.stage === stage);
  }
}
