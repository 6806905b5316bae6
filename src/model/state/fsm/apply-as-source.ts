// Applies the commands of a Git source: fenced, admitted, and marked with their commit.

import { diffMaps, editMap } from "../../../lib/persistent-map.ts";
import { admit } from "../admission/admit.ts";
import { Tenant } from "../admission/tenant.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import { grantOfSource, type SourceAuthority } from "../authority.ts";
import { findAutomation } from "../automation/records.ts";
import type { ClusterState } from "../cluster-state.ts";
import { applyRestricted } from "./apply.ts";
import type { Command } from "./command.ts";

export function applyAsSource(
  source: SourceAuthority,
  before: ClusterState,
  { index, term }: { readonly index: number; readonly term?: number | undefined },
  command: Command,
): ApplyResult {
  const { name, generation, commit } = source;
  // A deposed leader forwards its proposals, which then get the term of its successor.
  if (term !== source.term || findAutomation(before, "source", name)?.generation !== generation) {
    const message = `This sync of ${name} is out of date: the source or the leader has changed. The next sync continues it.`;
    return rejected({ ...before, index }, "conflict", message);
  }
  const denial = admit(new Tenant(grantOfSource(source), before), command);
  if (denial !== undefined) return rejected({ ...before, index }, denial.code, denial.message);
  const { state, outcome } = applyRestricted(before, index, command);
  const services = editMap(state.services);
  for (const { key, after } of diffMaps(before.services, state.services)) {
    if (after?.revisions?.at(-1)?.index !== index) continue;
    const revisions = after.revisions.map((each) =>
      each.index === index ? { ...each, commit } : each,
    );
    services.set(key, { ...after, revisions });
  }
  return { state: { ...state, services: services.finish() }, outcome };
}
