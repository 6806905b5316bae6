// Serves get and list.

import { auditEntry } from "../../../api/server/audit.ts";
import { withTimeout } from "../../../lib/async.ts";
import { findObject } from "../../../model/state/objects/stored-object.ts";
import type { Entry } from "../projection/kind-cache.ts";
import type { View } from "../resource.ts";
import { notFound, StatusError } from "../status.ts";
import { visibleTo } from "./authorize.ts";
import { type Format, negotiateFormat } from "./format.ts";
import { parseSelectors } from "./parse-selectors.ts";
import type { Operation, Reply } from "./request.ts";

const barrierTimeoutMs = 5_000;
const chunkLength = 256 * 1024;

/** Waits until this node has all committed changes, so that a client may switch between nodes. */
export async function catchUp({ backend, caller: { signal }, findings }: Operation): Promise<void> {
  try {
    await withTimeout(backend.clock, { timeoutMs: barrierTimeoutMs, signal }, (limited) =>
      backend.barrier({ signal: limited }),
    );
  } catch {
    signal.throwIfAborted();
    findings.warn("", "This node has no quorum, so the result may be outdated. See: skein status");
  }
}

/** The named object without redaction, and the view that it is from. */
export async function findEntry({ projection, resource, namespace, name, caller }: Operation) {
  const only = { kind: resource.kind, namespace, name };
  return await projection.read(resource, { signal: caller.signal, only }, (cache, view) => ({
    entry: cache.get(namespace, name),
    view,
  }));
}

/** The named object, as the caller may see it. */
export async function requireEntry(operation: Operation): Promise<Entry> {
  const { caller, resource, name } = operation;
  const { entry, view } = await findEntry(operation);
  const object = entry && visibleTo(caller, resource, entry.object, view);
  if (object === undefined) throw notFound(resource, name);
  return { ...entry, object };
}

/** Returns a function that redacts an entry, or drops it if it is hidden or not selected. */
export function createFilter({ resource, query, caller, namespace, name }: Operation) {
  const isSelected = parseSelectors(resource, query);
  return (entry: Entry | undefined, view: View): Entry | undefined => {
    const { metadata } = entry?.object ?? {};
    if ((namespace && metadata?.namespace !== namespace) || (name && metadata?.name !== name))
      return undefined;
    const object = entry && visibleTo(caller, resource, entry.object, view);
    return object && isSelected(object) ? { ...entry, object } : undefined;
  };
}

export async function listEntries(operation: Operation) {
  const { projection, resource, caller, namespace } = operation;
  const filter = createFilter(operation);
  return await projection.read(resource, caller, (cache, view) => {
    if (cache.hasFailures)
      operation.findings.warn(
        "",
        `Some ${resource.plural} cannot be rendered, and may be outdated or missing here. This node's log names them.`,
      );
    const entries = cache.list(namespace).flatMap((entry) => filter(entry, view) ?? []);
    return { entries, version: cache.version };
  });
}

/**
 * Adds the content that is stored outside the document. If that is gone because the object has
 * changed, returns its current version instead, or undefined if it was deleted.
 */
export async function withContent(operation: Operation, entry: Entry): Promise<Entry | undefined> {
  const { resource, caller, backend } = operation;
  const { object, stored } = entry;
  if (!stored || !resource.stored?.load) return entry;
  if (caller.grant.role === "viewer") {
    operation.findings.warn(
      "",
      `The data of a ${resource.kind} is left out, because it needs the role deploy.`,
    );
    return entry;
  }
  try {
    return { stored, object: await resource.stored.load(object, stored, caller) };
  } catch (error) {
    await catchUp(operation);
    if (findObject(backend.state.get(), stored)?.version === stored.version) throw error;
    const current = await findEntry({
      ...operation,
      namespace: stored.namespace,
      name: stored.name,
    });
    return current.entry && (await withContent(operation, current.entry));
  }
}

/** Records that the caller gets the content of a kind that viewers may not read. */
export function auditRead({ resource, namespace, name, verb, backend, caller }: Operation): void {
  if (resource.readRole === undefined) return;
  const object = { kind: resource.kind, name: name || "*", ...(namespace && { namespace }) };
  backend.recordAudit(auditEntry("read", object, verb), caller);
}

export async function getObject(operation: Operation): Promise<Reply> {
  const format = negotiateFormat(operation);
  const found = await requireEntry(operation);
  const entry = format.hasContent ? await withContent(operation, found) : found;
  if (entry === undefined) throw notFound(operation.resource, operation.name);
  if (format.hasContent) auditRead(operation);
  return { body: format.single(entry) };
}

/** Ignores `limit`, as the API allows: the list is streamed, and needs no pages. */
export async function listObjects(operation: Operation): Promise<Reply> {
  const format = negotiateFormat(operation);
  const { entries, version } = await listEntries(operation);
  const { query } = operation;
  if (
    query.get("resourceVersionMatch") === "Exact" &&
    query.get("resourceVersion") !== `${version}`
  )
    throw new StatusError(
      "Expired",
      "Skein keeps no earlier lists. Leave out resourceVersionMatch.",
    );
  if (format.hasContent && entries.length > 0) auditRead(operation);
  return { body: streamList(operation, format, entries, version) };
}

async function* streamList(
  operation: Operation,
  format: Format,
  entries: readonly Entry[],
  version: bigint,
) {
  const needsContent = format.hasContent && operation.resource.stored?.load !== undefined;
  let [chunk, separator] = [format.listStart(`${version}`), ""];
  for (const listed of entries) {
    const entry = needsContent ? await withContent(operation, listed) : listed;
    if (entry === undefined) continue;
    chunk += separator + format.item(entry);
    separator = ",";
    if (chunk.length < chunkLength) continue;
    yield chunk;
    chunk = "";
  }
  yield `${chunk}]}`;
}
