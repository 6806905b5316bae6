// Brings copies to one instant: passes while the writers run, and a last one while they are paused.

import type { ContainerPauses, Pause } from "../../../../agent/runtime/container-pauses.ts";
import { type Container, formatEngineName } from "../../../../agent/runtime/index.ts";
import { readIfPresent } from "../../../../agent/runtime/io/process/process-supervisor.ts";
import type { Abortable, Clock, Logger } from "../../../../lib/index.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { findFirst, type PauseParty, pauseLimitMs } from "../../pause-together.ts";

export type PauseDeps = {
  readonly runtime: { readonly pauses?: ContainerPauses | undefined };
  readonly clock: Clock;
  readonly logger: Logger;
};

/** The running containers that may write to some files. */
export type ListContainers = (options: Abortable) => Promise<readonly Container[]>;

/** Data that is brought to the instant of a pause. */
export type Copier = {
  readonly listContainers: ListContainers;
  /** Catches up while the writers run. Returns whether a pause can be enough for the rest. */
  settle(containers: readonly Container[], options: Abortable): Promise<boolean>;
  /** Runs in the pause. Returns a path that has changed nevertheless. */
  capture(options: Abortable): Promise<string | undefined>;
  /** Runs after it. Returns why the copy is not from that instant. */
  verify?(options: Abortable): Promise<string | undefined>;
};

/** Covers coarse timestamps, and a write that is dated when it begins and then waits for the disk. */
export const settleMs = 10_000;

const maxPassesPerAttempt = 4;
/** A pass is up to this much faster without the load of the writers. */
const pauseSpeedup = 4;

/** Pauses the writers of this node's copiers. Disposal ends a pause that was left unused. */
export class LocalParty implements PauseParty, AsyncDisposable {
  readonly #deps: PauseDeps;
  readonly #copiers: readonly Copier[];
  readonly #limitMs: number;
  #containers: readonly Container[] = [];
  #pause: Pause | undefined;
  #startMs = 0;

  constructor(deps: PauseDeps, copiers: readonly Copier[], limitMs = pauseLimitMs) {
    this.#deps = deps;
    this.#copiers = copiers;
    this.#limitMs = limitMs;
  }

  async settle(options: Abortable): Promise<string | undefined> {
    const problem = await findFirst(this.#copiers, async (copier) => {
      const containers = await copier.listContainers(options);
      const refusal = findPauseRefusal(this.#deps, containers);
      if (refusal !== undefined) return refusal;
      const fits = await copier.settle(containers, options);
      return fits || containers.length === 0 ? undefined : this.#describeTooSlow();
    });
    return problem ?? (await this.#listContainers(options));
  }

  async pause({ signal }: Abortable): Promise<void> {
    const { runtime, clock } = this.#deps;
    this.#startMs = clock.monotonic();
    if (this.#containers.length === 0) return;
    this.#pause = await runtime.pauses?.pause(this.#containers, { limitMs: this.#limitMs, signal });
  }

  async capture(options: Abortable): Promise<string | undefined> {
    const problem = await this.#captureAndResume(options);
    return problem ?? (await findFirst(this.#copiers, (copier) => copier.verify?.(options)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const pause = this.#pause;
    this.#pause = undefined;
    await pause?.[Symbol.asyncDispose]();
  }

  /** A task may have started during the passes. */
  async #listContainers(options: Abortable): Promise<string | undefined> {
    const lists = await Array.fromAsync(this.#copiers, (copier) => copier.listContainers(options));
    this.#containers = [...new Map(lists.flat().map((each) => [each.id, each])).values()];
    return findPauseRefusal(this.#deps, this.#containers);
  }

  async #captureAndResume(options: Abortable): Promise<string | undefined> {
    const { clock, logger } = this.#deps;
    await using pause = this.#pause;
    this.#pause = undefined;
    if (pause?.isHeld() === false) return this.#describeTooSlow();
    const changed = await findFirst(this.#copiers, (copier) => copier.capture(options));
    const isHeld = pause?.isHeld() !== false;
    const pauseMs = Math.round(clock.monotonic() - this.#startMs);
    logger.info({ pauseMs, isHeld }, "copied in a pause");
    if (!isHeld) return this.#describeTooSlow();
    return changed && `Something besides this node's tasks writes to ${changed}.`;
  }

  #describeTooSlow(): string {
    return `Its changes cannot be copied in a pause of ${formatSeconds(this.#limitMs)}.`;
  }
}

export function findPauseRefusal(
  { runtime: { pauses } }: PauseDeps,
  containers: readonly Container[],
): string | undefined {
  const refusing = containers.find((container) => !pauses?.canPause(container));
  if (refusing === undefined) return undefined;
  return `The daemon cannot pause ${formatEngineName(refusing.labels)}: that takes root on the host, and a container without a kernel of its own.`;
}

/** Repeats a pass while it gets shorter. Returns whether one more may fit into a pause. */
export async function repeatPass(
  clock: Clock,
  limitMs: number,
  pass: () => Promise<void>,
): Promise<boolean> {
  let passMs = Infinity;
  for (let count = 0; count < maxPassesPerAttempt && passMs > limitMs / 10; count += 1) {
    const [lastMs, startMs] = [passMs, clock.monotonic()];
    await pass();
    passMs = clock.monotonic() - startMs;
    if (passMs > 0.75 * lastMs) break;
  }
  return passMs <= pauseSpeedup * limitMs;
}

/** A write to a page that is already dirty changes no timestamp. */
export async function findMappedInodes(
  pauses: Pick<ContainerPauses, "listProcesses"> | undefined,
  containers: readonly Container[],
): Promise<ReadonlySet<bigint>> {
  const inodes = new Set<bigint>();
  for (const container of containers) {
    for (const pid of (await pauses?.listProcesses(container)) ?? []) {
      const maps = (await readIfPresent(`/proc/${pid}/maps`)) ?? "";
      // The device is left out, since btrfs shows another one here than in a file's status.
      for (const [, inode = ""] of maps.matchAll(/^\S+ .w.s \S+ \S+ (\d+)/gm))
        inodes.add(BigInt(inode));
    }
  }
  return inodes;
}
