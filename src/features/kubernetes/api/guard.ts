// Runs the guard of a kind around a write.

import { messageOf } from "../../../lib/index.ts";
import type { KubeObject } from "../object.ts";
import type { GuardContext, ObjectCommand } from "../resource.ts";
import type { Operation } from "./request.ts";
import { Transaction } from "./transaction.ts";

/** `object` is what the command stores or deletes. */
export async function checkGuard(
  operation: Operation,
  transaction: Transaction,
  command: ObjectCommand,
  object: KubeObject,
): Promise<void> {
  const { resource, findings, name } = operation;
  await resource.stored?.guard?.beforeCommit?.(
    command,
    object,
    guardContext(operation, transaction),
  );
  findings.throwIfInvalid(resource, name);
}

/** A failure does not fail the write, which is committed. The next one cleans up again. */
export async function cleanUpGuard(
  operation: Operation,
  dryRun?: readonly string[],
): Promise<void> {
  const { resource, namespace, verb, backend, findings } = operation;
  const guard = resource.stored?.guard;
  if (guard?.cleanUp === undefined) return;
  const transaction = new Transaction(operation, backend.view(), dryRun);
  if (transaction.isDryRun) return;
  const isDeletion = verb === "delete" || verb === "deletecollection";
  try {
    await guard.cleanUp({ namespace, isDeletion }, guardContext(operation, transaction));
  } catch (error) {
    findings.warn("", `a placeholder may remain: ${messageOf(error)}`);
  }
}

export function guardContext({ backend }: Operation, transaction: Transaction): GuardContext {
  return { ...transaction, encode: backend.encode, newUid: backend.newUid };
}
