// Replaces the cluster's age key, and retires the old ones once no source needs them.

import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import { type Abortable, messageOf } from "../../lib/index.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import type { NodeContext } from "../../node/context.ts";
import { findAgeKeyRecords } from "./age-key-records.ts";
import type { CallLeader } from "./leader-calls.ts";

type Deps = Pick<NodeContext, "state" | "submit"> & { readonly callLeader: CallLeader };

export async function rotateAgeKey({ submit, callLeader }: Deps, request: CallerContext) {
  const { recipient, ...sealed } = await callLeader("sealNextAgeKey", {}, request);
  const record = { kind: "ageKey", ...sealed } as const;
  await commit(submit, { kind: "put_automation", record, expectedVersion: 0 }, request);
  return { recipient };
}

export async function retireAgeKeys(
  deps: Deps,
  request: CallerContext,
  { force }: { readonly force: boolean },
) {
  // Read first, so that a key which is replaced during the check stays.
  const { old } = findAgeKeyRecords(deps.state.get());
  const blockers = old.length === 0 || force ? [] : await listBlockers(deps, request);
  if (blockers.length > 0) {
    const lines = blockers.map((line) => `  ${line}\n`).join("");
    throw new ApiError(
      "conflict",
      `The old age key is kept, because sources may still need it:\n${lines}Fix these and try again, or add --force to let their syncs fail.`,
    );
  }
  for (const { kind, name } of old)
    await commit(deps.submit, { kind: "remove_automation", record: { kind, name } }, request);
  return { retired: old.length };
}

/** Checks the newest commit of every source, also of a suspended one. */
async function listBlockers({ state, callLeader }: Deps, { signal }: Abortable) {
  const blockers: string[] = [];
  for (const { name } of automationsOf(state.get(), "source")) {
    try {
      const files = await callLeader("listOldKeyFiles", { namespace: name }, { signal });
      for (const file of files) blockers.push(`${name}: ${file} is not encrypted to the new key`);
    } catch (error) {
      signal.throwIfAborted();
      blockers.push(`${name}: cannot check its files: ${messageOf(error)}`);
    }
  }
  return blockers;
}
