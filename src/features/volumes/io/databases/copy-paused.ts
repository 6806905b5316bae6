// Brings a mirror to one instant: passes while the writers run, and a last one while they are paused.

import type { ContainerPauses } from "../../../../agent/runtime/container-pauses.ts";
import { type Container, formatEngineName } from "../../../../agent/runtime/index.ts";
import { readIfPresent } from "../../../../agent/runtime/io/process/process-supervisor.ts";
import { type Abortable, backoffMs, type Clock, type Logger } from "../../../../lib/index.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import type { MirrorThread } from "./mirror-thread.ts";

export type PauseDeps = {
  readonly runtime: { readonly pauses?: ContainerPauses | undefined };
  readonly clock: Clock;
  readonly logger: Logger;
};

export type Writers = {
  /** The running containers that may write to the files. */
  listContainers(options: Abortable): Promise<readonly Container[]>;
  readonly limitMs: number;
};

/** No pause is longer. With the time to stop and to catch up, a commit waits for less than 2 s. */
export const pauseLimitMs = 1_500;

const maxAttempts = 3;
const maxPassesPerAttempt = 4;
/** A pass is up to this much faster without the load of the writers. */
const pauseSpeedup = 4;
/** Covers coarse timestamps, and a write that is dated when it begins and then waits for the disk. */
const settleMs = 10_000;

/** @throws Error that says why no pause was enough. */
export async function copyPaused(
  deps: PauseDeps,
  mirror: Pick<MirrorThread, "call">,
  writers: Writers,
  options: Abortable,
): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    const containers = await writers.listContainers(options);
    const problem = await tryPause(deps, mirror, { ...writers, containers }, options);
    if (problem === undefined) return;
    if (attempt === maxAttempts) throw new Error(problem);
    const delayMs = backoffMs(attempt - 1, { initialMs: writers.limitMs, maxMs: 10_000 });
    await deps.clock.sleep(delayMs, options);
  }
}

async function tryPause(
  { runtime: { pauses }, clock, logger }: PauseDeps,
  mirror: Pick<MirrorThread, "call">,
  { containers, limitMs }: Writers & { readonly containers: readonly Container[] },
  { signal }: Abortable,
): Promise<string | undefined> {
  const refusing = containers.find((container) => !pauses?.canPause(container));
  if (refusing)
    return `The daemon cannot pause ${formatEngineName(refusing.labels)}: that takes root on the host, and a container without a kernel of its own.`;
  const tooSlow = `Its changes cannot be copied in a pause of ${formatSeconds(limitMs)}.`;
  let passMs = Infinity;
  for (let count = 0; count < maxPassesPerAttempt && passMs > limitMs / 10; count += 1) {
    // The order matters: a file that is mapped after this time gets a later timestamp.
    const settledBeforeMs = Date.now() - settleMs;
    const mapped = await findMappedInodes(pauses, containers);
    const [lastMs, startMs] = [passMs, clock.monotonic()];
    await mirror.call("update", { signal }, { mapped, settledBeforeMs, isFinal: false });
    passMs = clock.monotonic() - startMs;
    if (passMs > 0.75 * lastMs) break;
  }
  if (containers.length > 0 && passMs > pauseSpeedup * limitMs) return tooSlow;

  const startMs = clock.monotonic();
  await using pause =
    containers.length > 0 ? await pauses?.pause(containers, { limitMs, signal }) : undefined;
  if (pause?.isHeld() === false) return tooSlow;
  const finalPass = { mapped: new Set<bigint>(), settledBeforeMs: 0, isFinal: true };
  await mirror.call("update", { signal }, finalPass);
  const changed = await mirror.call("findChange", { signal });
  const isHeld = pause?.isHeld() !== false;
  logger.info({ pauseMs: Math.round(clock.monotonic() - startMs), isHeld }, "copied in a pause");
  if (!isHeld) return tooSlow;
  return changed && `Something besides this node's tasks writes to ${changed}.`;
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
