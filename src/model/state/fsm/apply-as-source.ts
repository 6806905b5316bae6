// Applies the commands of a Git source: fenced, admitted, and marked with their commit.

import { diffMaps, editMap } from "../../../lib/persistent-map.ts";
import { admit } from "../admission/admit.ts";
import { Tenant } from "../admission/tenant.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import type { SourceAuthority } from "../authority.ts";
import { findAutomation } from "../automation/records.ts";
import { grantOfSource } from "../automation/source-grant.ts";
import type { ClusterState } from "../cluster-state.ts";
import { reconcilePublications } from "../frontends/frontend-rules.ts";
import { apply, applyRestricted } from "./apply.ts";
import { reconcileOwners, releaseRemovedAddresses } from "./apply-owners.ts";
import type { Command } from "./command.ts";

export function applyAsSource(
  source: SourceAuthority,
  before: ClusterState,
  { index, term }: { readonly index: number; readonly term?: number | undefined },
  command: Command,
): ApplyResult {
  const { name, generation, commit } = source;
  const record = findAutomation(before, "source", name);
  // A deposed leader forwards its proposals, which then get the term of its successor.
  if (term !== source.term || record?.generation !== generation) {
    const message = `This sync of ${name} is out of date: the source or the leader has changed. The next sync continues it.`;
    return rejected({ ...before, index }, "conflict", message);
  }
  const grant = grantOfSource(record);
  const isAdmin = grant.role === "admin";
  const denial = isAdmin ? undefined : admit(new Tenant(grant, before), command);
  if (denial !== undefined) return rejected({ ...before, index }, denial.code, denial.message);
  const applied = isAdmin ? apply(before, index, command) : applyRestricted(before, index, command);
  const { state, outcome } = releaseAddresses(before, command, applied);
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

/** What has left the repository has no claim to its host names and ports. A waiting frontend may. */
function releaseAddresses(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const state = releaseRemovedAddresses(before, applied.state);
  if (state === applied.state) return applied;
  return reconcileOwners(
    state,
    command,
    reconcilePublications(applied.state, { ...applied, state }),
  );
}
