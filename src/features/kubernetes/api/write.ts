// Serves create, update and patch.

import { messageOf } from "../../../lib/index.ts";
import { checkNamespaceExists } from "../cluster/namespace.ts";
import { Findings } from "../findings.ts";
import type { GroupVersionKind, KubeObject } from "../object.ts";
import { mutate } from "../patch/mutate.ts";
import { notFound, objectError, StatusError, type StatusReason } from "../status.ts";
import { formatTime } from "../time.ts";
import { requireAccess } from "./authorize.ts";
import { guardContext } from "./guard.ts";
import { identify } from "./metadata.ts";
import { findEntry, withContent } from "./read.ts";
import { jsonReply, mediaTypeOf, type Operation, type Reply, readFlag } from "./request.ts";
import { readOnlyError, saveObject } from "./save.ts";
import { checkPreconditions, retryStale, Transaction } from "./transaction.ts";

const maxManagerLength = 128;
const validationModes = ["Ignore", "Strict", "Warn"] as const;
const refusals: readonly StatusReason[] = ["BadRequest", "Conflict", "Invalid"];

export async function createObject(operation: Operation): Promise<Reply> {
  if (operation.resource.stored === undefined) throw readOnlyError(operation);
  return await runWrite(operation, () => create(operation));
}

export async function updateObject(operation: Operation): Promise<Reply> {
  const { resource, name } = operation;
  if (!resource.stored && !resource.derived?.update) throw readOnlyError(operation);
  await operation.body();
  return await runWrite(operation, async () => {
    const found = await findEntry(operation);
    const entry = found.entry && (await withContent(operation, found.entry));
    if (entry === undefined && (isApply(operation) || isPutOfLock(operation)))
      return await create(operation);
    if (entry === undefined) throw notFound(resource, name);
    const object = await applyBody(operation, resource, entry.object);
    identify(operation, object);
    checkPreconditions(operation, entry, object.metadata);
    if (isPutOfLock(operation) && !Number(object.metadata?.resourceVersion))
      operation.findings.invalid("metadata.resourceVersion", 0, "must be specified for an update");
    return jsonReply(
      await saveObject(operation, new Transaction(operation, found.view), object, entry),
    );
  });
}

async function runWrite(operation: Operation, attempt: () => Promise<Reply>): Promise<Reply> {
  try {
    return await retryStale(operation, attempt);
  } catch (error) {
    const { resource, query, findings } = operation;
    const isRefusal = error instanceof StatusError && refusals.includes(error.reason);
    if (isRefusal && resource.stored?.guard?.afterRefusal && !query.has("dryRun"))
      await retryStale(operation, () => guardRefused(operation)).catch((cause: unknown) =>
        findings.warn(
          "",
          `other routes may serve what this ${resource.kind} would restrict: ${messageOf(cause)}`,
        ),
      );
    throw error;
  }
}

/** Reads the object again, since an unknown field may have kept it from being decoded. */
async function guardRefused(refused: Operation): Promise<void> {
  const { resource, namespace, caller } = refused;
  const query = new URLSearchParams(refused.query);
  query.set("fieldValidation", "Ignore");
  if (isApply(refused)) query.set("force", "true");
  const operation = { ...refused, query, findings: new Findings() };
  const { entry, view } = await findEntry(operation);
  const object = await applyBody(operation, resource, entry?.object);
  const name = identify(operation, object);
  if (entry === undefined)
    requireAccess(caller, { ...operation, name, verb: "create" }, view.state);
  checkNamespaceExists(view.state, namespace);
  const context = {
    ...guardContext(operation, new Transaction(operation, view)),
    findings: refused.findings,
  };
  resource.stored?.prepare?.(object, {
    ...context,
    previous: entry?.object,
    stored: entry?.stored,
  });
  await resource.stored?.guard?.afterRefusal?.(object, context);
}

async function create(request: Operation): Promise<Reply> {
  const { resource, namespace, caller } = request;
  const object = await applyBody(request, resource, undefined);
  const operation = { ...request, name: identify(request, object) };
  // The name of a new namespace is known only now, and so is whether an update creates its object.
  requireAccess(caller, { ...operation, verb: "create" }, request.backend.view().state);
  if (isPutOfLock(request) && object.metadata?.uid)
    throw objectError("Conflict", resource, operation.name, "was deleted. Create it again");
  const { entry, view } = await findEntry(operation);
  if (resource.isNamespaced) checkNamespaceExists(view.state, namespace);
  // If a concurrent apply has just stored it, the commit fails and this one becomes an update.
  if (entry !== undefined && !(isApply(request) && entry.stored)) {
    const problem = entry.object.metadata?.deletionTimestamp
      ? "is being deleted, and already exists"
      : "already exists";
    throw objectError("AlreadyExists", resource, operation.name, problem);
  }
  return jsonReply(await saveObject(operation, new Transaction(operation, view), object), 201);
}

function isPutOfLock({ verb, resource }: Operation): boolean {
  return verb === "update" && resource.stored?.isLock === true;
}

function isApply(operation: Operation): boolean {
  return operation.verb === "patch" && mediaTypeOf(operation) === "application/apply-patch+yaml";
}

export function fieldManagerOf({ query, header }: Operation): string {
  const [product = ""] = header("user-agent").split("/", 1);
  return query.get("fieldManager") || product.slice(0, maxManagerLength) || "unknown";
}

/** Returns the object that the request's body makes of `live`. */
export async function applyBody(
  operation: Operation,
  type: GroupVersionKind,
  live: KubeObject | undefined,
): Promise<KubeObject> {
  const { verb, query, findings, resource, backend } = operation;
  const manager = fieldManagerOf(operation);
  const validation = query.get("fieldValidation") || undefined;
  findings.oneOf("fieldValidation", validation, validationModes);
  if (manager.length > maxManagerLength)
    findings.invalid("fieldManager", manager, `use at most ${maxManagerLength} characters`);
  if (isApply(operation) && !query.get("fieldManager"))
    findings.required("fieldManager", "server-side apply needs one");
  if (verb === "patch" && !isApply(operation) && query.has("force"))
    findings.forbidden("force", "only server-side apply takes it");
  findings.throwIfInvalid(resource, operation.name);
  return mutate({
    type,
    verb: verb === "create" || verb === "update" ? verb : "patch",
    contentType: mediaTypeOf(operation),
    body: await operation.body(),
    live,
    manager,
    force: readFlag(operation, "force"),
    fieldValidation: validationModes.find((mode) => mode === validation) ?? "Warn",
    time: formatTime(backend.clock.now()),
    setDefaults: (object) => type === resource && resource.stored?.setDefaults?.(object),
    findings,
  });
}
