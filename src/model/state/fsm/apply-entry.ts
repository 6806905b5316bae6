import { admitPod } from "../admission/admit.ts";
import { type ApplyResult, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { withReleaseAuthor } from "../releases/record-releases.ts";
import { applyAuthorized, applyRestricted } from "./apply.ts";
import { applyAsSource } from "./apply-as-source.ts";
import type { Command } from "./command.ts";
import type { EntryMetadata } from "./command-codec.ts";

type Position = { readonly index: number; readonly term?: number | undefined };
type Entry = EntryMetadata & { readonly command: Command };

/** Applies a command with the rights that its token, pod or Git source has at this point of the log. */
export function applyEntry(before: ClusterState, position: Position, entry: Entry): ApplyResult {
  const { state, outcome } = applyWithAuthority(before, position, entry);
  const { asker: by, authority } = entry;
  const commit = authority && "commit" in authority ? authority.commit : undefined;
  return { state: withReleaseAuthor(before, state, { by, commit }), outcome };
}

function applyWithAuthority(
  before: ClusterState,
  position: Position,
  { command, authority }: Entry,
): ApplyResult {
  const { index } = position;
  if (authority === undefined || "tokenId" in authority)
    return applyAuthorized(authority, before, index, command);
  if ("commit" in authority) return applyAsSource(authority, before, position, command);
  const denial = admitPod(authority, command, { state: before });
  if (denial !== undefined) return rejected({ ...before, index }, denial.code, denial.message);
  return applyRestricted(before, index, command);
}
