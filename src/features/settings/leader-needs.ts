// Lists the programs that the leader runs, and that every voter therefore needs.

import { automationsOf } from "../../model/state/automation/records.ts";
import type { SourceSpec } from "../../model/state/automation/source.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { findActiveAddress } from "../../model/state/network/address-holders.ts";

/** Maps each program to what it is needed for. Admission policies check their own. */
export function listLeaderPrograms(
  state: ClusterState,
  dnsHook: string | undefined,
): ReadonlyMap<string, string> {
  const programs = new Map<string, string>();
  if (dnsHook !== undefined) programs.set(dnsHook, "the DNS hook");
  const hooks = [
    ["the node hook", automationsOf(state, "nodeHook")[0]?.spec.hook],
    ["the address hook", findActiveAddress(state)?.spec.hook],
  ] as const;
  for (const [purpose, hook] of hooks) {
    const program = hook !== undefined && "command" in hook ? hook.command[0] : undefined;
    if (program !== undefined) programs.set(program, purpose);
  }
  for (const { spec } of automationsOf(state, "source"))
    for (const program of listSourcePrograms(spec)) programs.set(program, "a Git source");
  if (state.clusterBackup?.spec !== undefined) programs.set("restic", "the off-site backup");
  return programs;
}

/** Only as far as the settings tell. What the repository contains is known when it is rendered. */
function listSourcePrograms(spec: SourceSpec): readonly string[] {
  const programs = ["git"];
  const usesSsh = spec.url.startsWith("ssh://") || /^[^/]+@[^/]+:/.test(spec.url);
  if (usesSsh) programs.push("ssh");
  const usesHelm = [spec.helmValues, spec.release, spec.chartHosts?.[0]].some(Boolean);
  if (usesHelm) programs.push("helm", "bwrap");
  if (spec.ageRecipients?.length) programs.push("sops", "bwrap");
  return programs;
}
