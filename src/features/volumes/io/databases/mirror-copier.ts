// Takes the thread of a mirror through its passes, and through a pause.

import type { Container } from "../../../../agent/runtime/index.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import {
  type Copier,
  findMappedInodes,
  type PauseDeps,
  repeatPass,
  settleMs,
} from "./copy-paused.ts";
import type { startMirrorThread } from "./mirror-thread.ts";

type Timing = { readonly walkMs: number; readonly limitMs: number };

/** A pause has two walks, and each does more than the first. */
const walksPerPause = 2.5;

export function hasTooManyFiles({ walkMs, limitMs }: Timing): boolean {
  return walksPerPause * walkMs > limitMs;
}

export function describeTooManyFiles({ limitMs }: Timing): string {
  return `It has too many files for a pause of ${formatSeconds(limitMs)}`;
}

export function createCopier(
  deps: PauseDeps,
  mirror: ReturnType<typeof startMirrorThread>,
  timing: Timing,
  options: Abortable,
): Omit<Copier, "listContainers"> & { update(containers: readonly Container[]): Promise<void> } {
  const update = async (containers: readonly Container[]) => {
    // The order matters: a file that is mapped after this time gets a later timestamp.
    const settledBeforeMs = Date.now() - settleMs;
    const mapped = await findMappedInodes(deps.runtime.pauses, containers);
    await mirror.call("update", options, {
      mapped,
      settledBeforeMs,
      isIdle: containers.length === 0,
    });
  };
  if (!hasTooManyFiles(timing)) {
    return {
      update,
      settle: (containers) => repeatPass(deps.clock, timing.limitMs, () => update(containers)),
      capture: async () => {
        await mirror.call("captureAll", options);
        return await mirror.call("findChange", options, { skipsRecent: false });
      },
    };
  }
  return {
    update,
    settle: (containers) => update(containers).then(() => true),
    capture: () => mirror.call("captureRecent", options).then(() => undefined),
    verify: async () => {
      const changed = await mirror.call("findChange", options, { skipsRecent: true });
      const problem = `${describeTooManyFiles(timing)}, and ${changed} has changed while they were compared.`;
      return changed && problem;
    },
  };
}
