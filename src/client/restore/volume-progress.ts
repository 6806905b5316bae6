// Prints the progress of the work that a node does on a volume.

import type { VolumeStep } from "../../api/contract/index.ts";
import { formatBytes } from "../../lib/units.ts";
import type { RolloutContext } from "../rollout/context.ts";
import { ClientError } from "../rollout/errors.ts";
import { createProgressReporter } from "../rollout/step-reporters.ts";

/**
 * Prints progress for each step. If the stream breaks, notes that stopped services will restart.
 */
export async function* withProgress<Step extends VolumeStep>(
  context: RolloutContext,
  steps: AsyncIterable<Step>,
): AsyncGenerator<Step> {
  const report = createProgressReporter(context);
  let stopped = "";
  let isDone = false;
  try {
    for await (const each of steps) {
      const { step, volume, node, totalBytes, services = [] } = each;
      isDone = step === "done";
      if (step === "stopping" && services.length > 0) {
        stopped = services.join(", ");
        report(`stopping ${stopped} on ${node}`);
      }
      const total =
        totalBytes === undefined
          ? ""
          : ` of about ${formatBytes(Math.max(totalBytes, each.bytes ?? 0))}`;
      if (step === "copying" || step === "uploading")
        report(
          `${step} ${volume}`,
          each.bytes === undefined ? "" : `: ${formatBytes(each.bytes)}${total}`,
        );
      if (step === "loading") report(`loading the dump of ${volume}`);
      if (["checking", "staging", "dumping", "downloading", "replacing"].includes(step))
        report(`${step} ${volume}`);
      yield each;
    }
  } finally {
    if (!isDone && stopped !== "") noteRestart(context, stopped);
  }
  if (!isDone)
    throw new ClientError(
      "unreachable",
      "The connection to the daemon was lost during the transfer. See: skein volume ls",
    );
}

export function noteRestart({ note }: RolloutContext, services: string): void {
  note(`the cluster restarts ${services} automatically. See: skein ps\n`);
}
