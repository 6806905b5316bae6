// Serves delete and deletecollection.

import { objectsOwnedBy } from "../../../model/state/objects/stored-object.ts";
import { apiVersionOf, type KubeObject, nameOf } from "../object.ts";
import type { Entry } from "../projection/kind-cache.ts";
import type { DeleteOptions, View } from "../resource.ts";
import { decodeBody } from "../schema/decode.ts";
import { notFound } from "../status.ts";
import { visibleTo } from "./authorize.ts";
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
  const deleted = await remove(operation, await readOptions(operation));
  if (deleted === undefined) throw notFound(resource, name);
  const { uid } = deleted.metadata ?? {};
  const { entry, view } = await findEntry(operation);
  const last = entry && entry.object.metadata?.uid === uid ? entry.object : deleted;
  const isReturned = last.metadata?.deletionTimestamp || returnedKinds.includes(resource.kind);
  const details = { name, group: resource.group || undefined, kind: resource.plural, uid };
  const status = { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success", details };
  return jsonReply((isReturned && visibleTo(caller, resource, last, view)) || status);
}

export async function deleteCollection(operation: Operation): Promise<Reply> {
  const { resource } = operation;
  const options = await readOptions(operation);
  const { entries, version } = await listEntries(operation);
  const items = entries.map(({ object }) => object);
  for (const item of items) await remove({ ...operation, name: nameOf(item) }, options);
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

/** Returns the object as it was, or undefined if it does not exist. */
async function remove(
  operation: Operation,
  options: DeleteOptions,
): Promise<KubeObject | undefined> {
  const { resource, namespace, name } = operation;
  return await retryStale(operation, async () => {
    const { entry, view } = await findEntry(operation);
    if (entry === undefined) return undefined;
    const { object, stored } = entry;
    checkPropagation(operation, options, entry, view);
    checkPreconditions(operation, entry, options.preconditions);
    const transaction = new Transaction(operation, view, options.dryRun);
    if (stored !== undefined) {
      resource.stored?.checkDelete?.(object, transaction);
      await transaction.submit({
        kind: "delete_object",
        object: { kind: resource.kind, namespace, name },
        basedOn: stored.version,
        nowMs: transaction.nowMs,
      });
      if (options.gracePeriodSeconds === 0) await removeRemnant(operation, stored.uid);
    } else if (resource.derived?.delete)
      await resource.derived.delete(object, options, transaction);
    else throw readOnlyError(operation);
    return object;
  });
}

/** A deleted Pod stays as a derived object while it terminates. A forced deletion ends that too. */
async function removeRemnant(operation: Operation, uid: string) {
  const { entry } = await findEntry(operation);
  if (!entry?.stored && entry?.object.metadata?.uid === uid)
    await remove(operation, { gracePeriodSeconds: 0 });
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
