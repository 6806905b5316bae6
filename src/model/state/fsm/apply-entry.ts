import { admitPod } from "../admission/admit.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import type { Authority } from "../authority.ts";
import type { ClusterState } from "../cluster-state.ts";
import { applyAuthorized, applyRestricted } from "./apply.ts";
import { applyAsSource } from "./apply-as-source.ts";
import type { Command } from "./command.ts";

/** Applies a command with the rights that its token, pod or Git source has at this point of the log. */
export function applyEntry(
  before: ClusterState,
  position: { readonly index: number; readonly term?: number | undefined },
  { command, authority }: { readonly command: Command; readonly authority?: Authority | undefined },
): ApplyResult {
  const { index } = position;
  if (authority === undefined || "tokenId" in authority)
    return applyAuthorized(authority, before, index, command);
  if ("commit" in authority) return applyAsSource(authority, before, position, command);
  const denial = admitPod(authority, command, { state: before });
  if (denial !== undefined) return rejected({ ...before, index }, denial.code, denial.message);
  return applyRestricted(before, index, command);
}
