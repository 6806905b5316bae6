// Serves delete and deletecollection.

import type { Command } from "../../../model/state/index.ts";
import { objectsOwnedBy, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import { apiVersionOf, type KubeObject, nameOf, withMetadata } from "../object.ts";
import type { Entry } from "../projection/kind-cache.ts";
import type { DeleteOptions, View } from "../resource.ts";
import { decodeBody } from "../schema/decode.ts";
import { notFound } from "../status.ts";
import { visibleTo } from "./authorize.ts";
import { checkGuard, cleanUpGuard } from "./guard.ts";
import { findEntry, listEntries } from "./read.ts";
import {
  jsonReply,
  mediaTypeOf,
  type Operation,
  type Reply,
  readCount,
  readFlag,
} from "./request.ts";
import { readOnlyError } from "./save.ts";
import { checkPreconditions, retryStale, Transaction } from "./transaction.ts";

const optionsType = { group: "", version: "v1", kind: "DeleteOptions" };

/** Typed clients expect the deleted object for these kinds, and a `Status` for the others. */
const returnedKinds = [
  "Pod",
  "Service",
  "ServiceAccount",
  "Namespace",
  "PersistentVolume",
  "PersistentVolumeClaim",
  "ResourceQuota",
  "StorageClass",
];

export async function deleteObject(operation: Operation): Promise<Reply> {
  const { resource, name, caller } = operation;
  const options = await readOptions(operation);
  const deleted = await remove(operation, options);
  // Also for a missing object, which may have been refused.
  await cleanUpGuard(operation, options.dryRun);
  if (deleted === undefined) throw notFound(resource, name);
  const { entry, view } = await findEntry(operation);
  const remaining = entry?.object.metadata?.uid === deleted.metadata?.uid ? entry : undefined;
  let last = remaining?.object ?? deleted;
  const isDryRun = operation.query.has("dryRun") || options.dryRun?.length;
  if (remaining && !isDryRun && isRecreated(remaining)) {
    const detail = "Skein derives it from other objects, so it is recreated at once";
    operation.findings.warn(`${resource.kind} ${name}`, detail);
    // kubectl waits until no object has the uid of the response.
    last = withMetadata(last, { uid: operation.backend.newUid() });
  }
  const { uid } = last.metadata ?? {};
  const isReturned = last.metadata?.deletionTimestamp || returnedKinds.includes(resource.kind);
  const details = { name, group: resource.group || undefined, kind: resource.plural, uid };
  const status = { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", details };
  return jsonReply((isReturned && visibleTo(caller, resource, last, view)) || status);
}

/** Whether an object that outlasts its deletion is there to stay. A namespace is still emptying. */
function isRecreated({ stored, object }: Entry): boolean {
  return !stored && !object.metadata?.deletionTimestamp && object.kind !== "Namespace";
}

export async function deleteCollection(operation: Operation): Promise<Reply> {
  const { resource } = operation;
  const options = await readOptions(operation);
  const { entries, version } = await listEntries(operation);
  const items = entries.map(({ object }) => object);
  for (const item of items)
    await remove({ ...operation, name: nameOf(item) }, options, item.metadata?.uid);
  await cleanUpGuard(operation, options.dryRun);
  const metadata = { resourceVersion: `${version}` };
  return jsonReply({
    kind: `${resource.kind}List`,
    apiVersion: apiVersionOf(resource),
    metadata,
    items,
  });
}

async function readOptions(operation: Operation): Promise<DeleteOptions> {
  const body = await operation.body();
  const gracePeriodSeconds = readCount(operation, "gracePeriodSeconds");
  return {
    ...(gracePeriodSeconds !== undefined && { gracePeriodSeconds }),
    propagationPolicy: operation.query.get("propagationPolicy") || "Background",
    orphanDependents: readFlag(operation, "orphanDependents"),
    ...(body.length > 0 && decodeBody(optionsType, mediaTypeOf(operation), body)),
  };
}

/** Returns the object as it was, or undefined if it does not exist or lacks the listed uid. */
async function remove(
  operation: Operation,
  options: DeleteOptions,
  listedUid?: string,
): Promise<KubeObject | undefined> {
  const { resource } = operation;
  return await retryStale(operation, async () => {
    const { entry, view } = await findEntry(operation);
    if (entry === undefined) return undefined;
    const { object, stored } = entry;
    if (listedUid !== undefined && listedUid !== object.metadata?.uid) return undefined;
    checkPropagation(operation, options, entry, view);
    checkPreconditions(operation, entry, options.preconditions);
    const transaction = new Transaction(operation, view, options.dryRun);
    if (stored !== undefined) {
      resource.stored?.checkDelete?.(object, transaction);
      const command =
        resource.stored?.planDelete?.(object, options, transaction) ??
        planDelete(operation, options, object, stored);
      if (command.kind === "delete_object")
        await checkGuard(operation, transaction, command, object);
      await transaction.submit(command);
    } else if (resource.derived?.delete)
      await resource.derived.delete(object, options, transaction);
    else throw readOnlyError(operation);
    return object;
  });
}

function planDelete(
  { backend }: Operation,
  { propagationPolicy }: DeleteOptions,
  object: KubeObject,
  { kind, namespace, name, version, service, awaitedService }: StoredObject,
): Command {
  // A bare Pod needs no tombstone: it stays as a derived object while it terminates.
  const awaitsPods =
    propagationPolicy === "Foreground" && kind !== "Pod" && (service ?? awaitedService);
  const finalizers = ["foregroundDeletion"];
  return {
    kind: "delete_object",
    object: { kind, namespace, name },
    ...(awaitsPods && { tombstone: backend.encode(withMetadata(object, { finalizers })) }),
    basedOn: version,
    nowMs: backend.clock.now(),
  };
}

function checkPropagation(
  { findings, name, resource }: Operation,
  options: DeleteOptions,
  { stored }: Entry,
  view: View,
) {
  const { propagationPolicy, orphanDependents } = options;
  findings.oneOf("propagationPolicy", propagationPolicy, ["Background", "Foreground", "Orphan"]);
  const hasPods = resource.kind !== "Pod" && (stored === undefined || stored.service !== undefined);
  const hasDependents = hasPods || objectsOwnedBy(view.state, stored?.uid ?? "").size > 0;
  if ((propagationPolicy === "Orphan" || orphanDependents) && hasDependents)
    findings.forbidden(
      "propagationPolicy",
      "Skein deletes dependents with their owner, and cannot orphan them. Leave out --cascade=orphan",
    );
  findings.throwIfInvalid(optionsType, name);
}
