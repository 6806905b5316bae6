import type { Abortable } from "../../lib/index.ts";

/** A container on this node's engine that no Skein daemon created. */
export type ForeignContainer = {
  readonly id: string;
  readonly name: string;
  readonly isRunning: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly mounts: readonly {
    /** A volume name or an absolute host path. */
    readonly source: string;
    readonly target: string;
    readonly isWritten: boolean;
  }[];
};

/**
 * Manages foreign containers, only at an admin's request. All methods succeed for a missing
 * container.
 */
export interface ForeignContainers {
  list(options: Abortable): Promise<readonly ForeignContainer[]>;
  /** Whether the engine would start it at boot, even after it was stopped. */
  startsAtBoot(id: string, options: Abortable): Promise<boolean>;
  /** Keeps it from starting at boot, then stops it with its own signal and grace period. */
  disable(id: string, options: Abortable): Promise<void>;
}
