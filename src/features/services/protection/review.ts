// Checks a change that involves protected volumes, and explains its effect. The state machine has
// the rules that need no node.

import type { Abortable, Clock } from "../../../lib/index.ts";
import { hasProtectedVolume } from "../../../model/spec/storage/protection.ts";
import { usesProtection } from "../../../model/state/replication/protection-rules.ts";
import type { FactsSource } from "../../../node/facts.ts";
import type { CheckStorageSupport } from "../../backups/storage-support.ts";
import { type Finding, toWarnings } from "../review/finding.ts";
import { listClientSpecs, type ProposedChange } from "../review/proposed-change.ts";
import { pinnedStorageNotices } from "./pinned-storage.ts";

export type ProtectionDeps = FactsSource & {
  readonly clock: Clock;
  readonly checkStorageSupport: CheckStorageSupport;
};

/** Finds what the volumes are promised, what they lose, and what they ask for but cannot get. */
export async function reviewProtection(
  change: ProposedChange,
  deps: ProtectionDeps,
  options: Abortable,
): Promise<readonly Finding[]> {
  const { before, after, specs } = change;
  const isAskedFor = usesProtection(after) || listClientSpecs(change).some(hasProtectedVolume);
  if (!isAskedFor && !usesProtection(before)) return [];
  const [{ checkSettings }, { checkNodes }, { describeProtection }, { reviewDirectIo }] =
    await Promise.all([
      import("./check-settings.ts"),
      import("./check-nodes.ts"),
      import("./describe.ts"),
      import("./direct-io.ts"),
    ]);
  const invalid = checkSettings(change);
  if (invalid !== undefined) return [invalid];
  const { warnings, protection } = describeProtection(change, deps.facts().log.voters.length);
  return [
    ...(await checkNodes(change, deps, options)),
    ...toWarnings([...warnings, ...pinnedStorageNotices(after, specs)]),
    ...reviewDirectIo(change),
    ...protection.map((message): Finding => ({ kind: "protection", message })),
  ];
}
