// Checks a change that involves protected volumes, and explains its effect. The state machine has
// the rules that need no node.

import { acceptedIndex } from "../../../api/server/commit.ts";
import type { Abortable, Clock } from "../../../lib/index.ts";
import { hasProtectedVolume } from "../../../model/spec/storage/protection.ts";
import { apply, type Command, serviceKeyOf } from "../../../model/state/index.ts";
import { usesProtection } from "../../../model/state/replication/protection-rules.ts";
import type { FactsSource } from "../../../node/facts.ts";
import type { CheckStorageSupport } from "../../backups/storage-support.ts";
import { withPlaceholderSecrets } from "../service-state.ts";
import { pinnedStorageNotices } from "./pinned-storage.ts";

export type ProtectionDeps = FactsSource & {
  readonly clock: Clock;
  readonly checkStorageSupport: CheckStorageSupport;
};

/**
 * Returns warnings, and in `protection` what the volumes are promised.
 * @throws ApiError if they cannot get the protection that the commands ask for.
 */
export async function reviewProtection(
  deps: ProtectionDeps,
  commands: readonly Command[],
  options: Abortable & { readonly isDryRun: boolean },
): Promise<{ readonly warnings: readonly string[]; readonly protection?: string[] }> {
  const { state: before, observations, log } = deps.facts();
  const specs = commands.flatMap((each) => (each.kind === "put_services" ? each.specs : []));
  if (!usesProtection(before) && !specs.some(hasProtectedVolume)) return { warnings: [] };
  const [{ checkSettings }, { checkNodes }, { describeProtection }] = await Promise.all([
    import("./check-settings.ts"),
    import("./check-nodes.ts"),
    import("./describe.ts"),
  ]);
  checkSettings({ state: before, observations }, specs, options);
  let after = before;
  for (const command of commands) {
    const state = options.isDryRun ? withPlaceholderSecrets(after, command) : after;
    const result = apply(state, state.index + 1, command);
    if (options.isDryRun) acceptedIndex(result.outcome);
    // Otherwise the log decides, since this node may be behind it.
    after = result.state;
  }
  const scaled = commands.flatMap((each) => (each.kind === "scale_service" ? each.service : []));
  const services = new Set([...specs.map(serviceKeyOf), ...scaled]);
  const change = { before, after, observations, services };
  const unverified = await checkNodes(change, deps, options);
  const { warnings, protection } = describeProtection(change, log.voters.length);
  return {
    warnings: [...unverified, ...warnings, ...pinnedStorageNotices(after, specs)],
    ...(protection.length > 0 && { protection }),
  };
}
