// Validates, compiles and commits the result of a write.

import { findObject } from "../../../model/state/objects/stored-object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { type KubeObject, withMetadata } from "../object.ts";
import { type Entry, presentStored } from "../projection/kind-cache.ts";
import { versionAt } from "../projection/versions.ts";
import type { Compiled, ObjectCommand, StoredKind } from "../resource.ts";
import { checkStrayRestrictions } from "../routes/annotations.ts";
import { objectError, type StatusError } from "../status.ts";
import { checkSupport } from "../support/check-support.ts";
import { parseTime } from "../time.ts";
import { visibleTo } from "./authorize.ts";
import { checkGuard, cleanUpGuard } from "./guard.ts";
import { hasFinalizers, setServerFields, validateMetadata } from "./metadata.ts";
import { auditRead, findEntry } from "./read.ts";
import { isRenewingWrite, rememberAuthor } from "./renewals.ts";
import type { Operation } from "./request.ts";
import type { Transaction } from "./transaction.ts";

export function readOnlyError({ resource, name }: Operation): StatusError {
  const { readOnlyReason = "Skein derives it from other objects. Change those instead" } = resource;
  return objectError("Forbidden", resource, name, `is forbidden: ${readOnlyReason}`);
}

/** Returns the object for the response. `current` is absent on creation. */
export async function saveObject(
  operation: Operation,
  transaction: Transaction,
  object: KubeObject,
  current?: Entry,
): Promise<KubeObject> {
  const { resource, caller, findings, name } = operation;
  const { stored: kind, derived } = resource;
  setServerFields(operation, object, current?.object);
  validateMetadata(operation, object.metadata, current?.object.metadata);
  let saved: KubeObject;
  if (kind && (!current || current.stored || derived?.isStoredOnUpdate)) {
    saved = await store(operation, transaction, { kind, object, current });
    // The response to a patch discloses the content.
    if (current && operation.verb === "patch") auditRead(operation);
  } else if (current && derived?.update) {
    findings.throwIfInvalid(resource, name);
    await derived.update(object, current.object, transaction);
    findings.throwIfInvalid(resource, name);
    const after = transaction.isDryRun ? undefined : (await findEntry(operation)).entry;
    saved = after?.object ?? { ...current.object, ...object };
  } else throw readOnlyError(operation);
  return visibleTo(caller, resource, saved, transaction.view) ?? object;
}

type Write = {
  readonly kind: StoredKind<KubeObject>;
  readonly object: KubeObject;
  readonly current: Entry | undefined;
};

async function store(operation: Operation, transaction: Transaction, write: Write) {
  const { resource, findings, name, backend } = operation;
  const { kind, object, current } = write;
  const { object: previous, stored } = current ?? {};
  const context = { ...transaction, previous, stored, encode: backend.encode };
  kind.prepare?.(object, context);
  // Skein's own parameter, which `skein up` sends. kubectl and Helm write what they are told.
  if (operation.query.get("keepNewerValues") === "true") await kind.refuseStale?.(object, context);
  kind.validate?.(object, context);
  findings.throwIfInvalid(resource, name);
  checkSupport(resource, object, findings, stored && previous);
  checkStrayRestrictions(findings, object, previous);
  findings.throwIfInvalid(resource, name);
  if (previous && sameValue(comparablePart(previous), comparablePart(object))) return previous;
  const compiled = (await kind.compile?.(object, context)) ?? {};
  findings.throwIfInvalid(resource, name);
  await commit(operation, transaction, write, compiled);
  for (const text of kind.describeAccess?.(object, context) ?? []) findings.warn("", text);
  await cleanUpGuard(operation);
  return await readBack(operation, transaction, write);
}

/** An apply renews its manager's time even if the server then drops all that it changed. */
function comparablePart(object: KubeObject) {
  const managedFields =
    object.metadata?.managedFields?.map(({ time: _time, ...rest }) => rest) ?? [];
  return { ...withMetadata(object, { managedFields }), status: undefined };
}

async function commit(
  operation: Operation,
  transaction: Transaction,
  write: Write,
  { record, service, document }: Compiled<KubeObject>,
) {
  const { resource, namespace, name, backend, findings } = operation;
  const { object, current } = write;
  const { uid = "", labels = {}, ownerReferences = [] } = object.metadata ?? {};
  // A built-in object keeps its age when it is first stored.
  const builtInSince = current && !current.stored && object.metadata?.creationTimestamp;
  const isRenewal = current && isRenewingWrite(transaction.caller, current, { object, record });
  const command: ObjectCommand = {
    kind: "put_object",
    object: {
      kind: resource.kind,
      namespace,
      name,
      uid,
      generation: nextGeneration(write),
      labels,
      owners: ownerReferences.map((owner) => owner.uid),
      hasFinalizers: hasFinalizers(object.metadata),
      body: backend.encode(document ?? object),
    },
    ...(record && { record }),
    ...(service && { spec: service }),
    basedOn: current?.stored?.version ?? 0,
    ...(isRenewal && { isRenewal }),
    ...(findings.warnings.size > 0 && { warnings: [...findings.warnings] }),
    nowMs: builtInSince ? parseTime(builtInSince) : transaction.nowMs,
  };
  await checkGuard(operation, transaction, command, object);
  await transaction.submit(command);
}

function nextGeneration({ kind, object, current }: Write): number {
  if (!kind.hasGeneration) return 0;
  if (current?.stored === undefined) return 1;
  // A Deployment passes its annotations on to its ReplicaSets, so they count too.
  const counted = (each: KubeObject) => ({
    ...each,
    status: undefined,
    metadata: each.kind === "Deployment" && each.metadata?.annotations,
  });
  return current.stored.generation + (sameValue(counted(current.object), counted(object)) ? 0 : 1);
}

async function readBack(
  operation: Operation,
  { isDryRun, view, index }: Transaction,
  { kind, object }: Write,
) {
  const { resource, namespace, name } = operation;
  if (isDryRun) {
    const stored = findObject(view.state, { kind: resource.kind, namespace, name });
    if (stored === undefined || kind.load) return object;
    const { resourceVersion } = object.metadata ?? {};
    return withMetadata(
      presentStored(resource, stored, view),
      resourceVersion ? { resourceVersion } : {},
    );
  }
  const { entry } = await findEntry(operation);
  const isCurrent = entry?.stored?.version === index;
  if (isCurrent && entry.stored) rememberAuthor(entry.stored, operation.caller);
  // With the version of a later write, the former holder of a lock could overwrite its successor.
  if (entry && !kind.load && (isCurrent || !kind.isLock)) return entry.object;
  // The content is at hand, and need not be loaded. It must not get the version of a later write.
  return withMetadata(
    object,
    (isCurrent && entry.object.metadata) || { resourceVersion: `${versionAt(index)}` },
  );
}
