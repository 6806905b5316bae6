// Words the progress of an operation on a pooled volume.

import type {
  ProtectedVolumeView,
  VolumeCopyView,
} from "../../api/contract/storage/replication.ts";
import { formatBytes } from "../../lib/units.ts";

/** What the running operation does now, and its progress. */
export function formatStep(view: ProtectedVolumeView): readonly [step: string, progress?: string] {
  const { operation, primary, services } = view;
  if (operation === undefined) return [""];
  const { kind, phase, to = primary, transfer } = operation;
  const steps: Readonly<Record<string, string>> = {
    preparing: kind === "move" ? `copying to ${to} while the tasks run` : `preparing ${to}`,
    stopping: `stopping ${services.join(", ") || "writes"} on ${primary}${kind === "unpool" ? ", and copying the files" : ""}`,
    fencing: `waiting until ${primary} can no longer write`,
    choosing: "choosing the newest snapshot",
    promoting: `making the data writable on ${to}`,
  };
  return [steps[phase] ?? phase, transfer ? `: ${formatTransfer(transfer)}` : ""];
}

export function formatTransfer({
  sentBytes,
  totalBytes,
}: NonNullable<VolumeCopyView["transfer"]>): string {
  const total = totalBytes ? ` of about ${formatBytes(Math.max(totalBytes, sentBytes))}` : "";
  return `${formatBytes(sentBytes)}${total}`;
}
