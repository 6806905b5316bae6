// The parts of a restore that pools do through operations of their own.

import { codeOf, messageOf } from "../../lib/index.ts";
import type { Restore, RestoredData } from "../../model/state/backups/restore-record.ts";
import type { RolloutContext } from "../rollout/context.ts";
import { fetchProtectedVolumes, followOperation } from "./follow-operation.ts";

/** One volume of each pool. */
export function listPools({ data: all }: Restore): readonly RestoredData[] {
  const pooled = all.filter(({ group }) => group !== undefined);
  return [...new Map(pooled.map((data) => [data.group, data])).values()];
}

/** Such data returns by {@link restorePool}, and not by a step. */
export function isSnapshot({ group, repository }: RestoredData): boolean {
  return group !== undefined && repository === undefined;
}

export async function restorePool(
  context: RolloutContext,
  volume: string,
  snapshot: string,
): Promise<void> {
  const { client, signal } = context;
  const request = { params: { volume }, body: { snapshot }, signal };
  const { operation = 0 } = await client.call("restoreVolume", request);
  await followOperation(context, { volume, kind: "restore", operation });
}

/**
 * Lost data returns to its pool by itself, and the operation of an interrupted command continues.
 * Either keeps the database from starting, and the failure of neither concerns the restored data.
 */
export async function awaitOperations(context: RolloutContext, restore: Restore): Promise<void> {
  for (const { name: volume, operation } of await fetchProtectedVolumes(context)) {
    if (!operation || !restore.data.some((data) => data.volume === volume)) continue;
    const begun = { volume, kind: operation.kind, operation: operation.id };
    await followOperation(context, begun).catch((error: unknown) => {
      if (codeOf(error) !== "failed") throw error;
      context.note(`warning: ${messageOf(error)}\n`);
    });
  }
}
