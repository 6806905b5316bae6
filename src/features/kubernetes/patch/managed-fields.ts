// `metadata.managedFields`: which field manager owns which fields.

import { apiVersionOf, type GroupVersionKind, type KubeObject } from "../object.ts";
import { asList, asObject, isZero, type JsonObject } from "../schema/json.ts";
import { normalize } from "../schema/normalize.ts";
import { shapeOf } from "../schema/shape.ts";
import { StatusError } from "../status.ts";
import { difference, type FieldSet, isFieldSet, union } from "./field-set.ts";
import { type Changes, diffFields } from "./object-fields.ts";

export type ManagerEntry = {
  readonly manager?: string;
  readonly operation: "Apply" | "Update";
  readonly apiVersion: string;
  readonly time?: string;
  readonly fieldsType: "FieldsV1";
  readonly fieldsV1: FieldSet;
  readonly subresource?: string;
};

const maxUpdaters = 10;
const maxManagers = 100;
/** Takes over the fields of the oldest updaters. */
const overflowManager = "ancient-changes";

const identityFields = [
  "name",
  "namespace",
  "uid",
  "resourceVersion",
  "generation",
  "creationTimestamp",
  "selfLink",
];

/** The fields that no manager owns. */
export const unowned: FieldSet = {
  "f:apiVersion": {},
  "f:kind": {},
  "f:metadata": { ".": {}, ...Object.fromEntries(identityFields.map((name) => [`f:${name}`, {}])) },
};

/** A shallow copy without status and managed fields. */
export function contentOf(object: unknown): JsonObject {
  const { status: _, ...content } = asObject(object);
  const { managedFields: _managers, ...metadata } = asObject(content["metadata"]);
  return { ...content, metadata };
}

/** The content as it is stored, or that of an empty object. */
export function normalizeContent(type: GroupVersionKind, object: unknown): KubeObject {
  return contentOf(normalize(shapeOf(type), contentOf(object))) as KubeObject;
}

/** Returns undefined if there are none or one is malformed. `[{}]` is how a client clears them. */
export function readManagers(object: unknown): ManagerEntry[] | undefined {
  const entries = asList(asObject(asObject(object)["metadata"])["managedFields"]);
  if (entries.length === 1 && isZero(entries[0])) return [];
  return entries.length > 0 && entries.length <= maxManagers && entries.every(isEntry)
    ? entries
    : undefined;
}

function isEntry(entry: unknown): entry is ManagerEntry {
  const { operation, apiVersion, fieldsType, fieldsV1 } = asObject(entry);
  return (
    (operation === "Apply" || operation === "Update") &&
    Boolean(apiVersion) &&
    fieldsType === "FieldsV1" &&
    isFieldSet(fieldsV1)
  );
}

export function withManagers(object: KubeObject, managers: readonly ManagerEntry[]): KubeObject {
  const entries = managers.filter(({ fieldsV1 }) => !isZero(fieldsV1)).sort(compareEntries);
  if (entries.length > maxManagers)
    throw new StatusError(
      "BadRequest",
      `the object already has ${maxManagers} field managers: use the name of one`,
    );
  const { managedFields: _, ...metadata } = object.metadata ?? {};
  const managedFields = JSON.parse(JSON.stringify(entries));
  return { ...object, metadata: { ...metadata, ...(entries.length > 0 && { managedFields }) } };
}

function compareEntries(a: ManagerEntry, b: ManagerEntry): number {
  for (const key of ["operation", "time", "manager", "apiVersion", "subresource"] as const)
    if (a[key] !== b[key]) return (a[key] ?? "") < (b[key] ?? "") ? -1 : 1;
  return 0;
}

export type Writer = {
  readonly type: GroupVersionKind;
  readonly manager: string;
  readonly time: string;
  readonly subresource?: string | undefined;
};

export function createEntry(
  { type, manager, time, subresource }: Writer,
  operation: ManagerEntry["operation"],
  fields: FieldSet,
): ManagerEntry {
  return {
    manager,
    operation,
    apiVersion: apiVersionOf(type),
    time,
    fieldsType: "FieldsV1",
    fieldsV1: difference(fields, unowned),
    ...(subresource && { subresource }),
  };
}

export function isSameManager(a: ManagerEntry, b: ManagerEntry): boolean {
  return a.manager === b.manager && a.operation === b.operation && a.subresource === b.subresource;
}

/** Takes the changed fields away from their managers. */
export function release(
  managers: readonly ManagerEntry[],
  { written, removed }: Changes,
): ManagerEntry[] {
  const changed = union(written, removed);
  return managers
    .map((entry) => ({ ...entry, fieldsV1: difference(entry.fieldsV1, changed) }))
    .filter(({ fieldsV1 }) => fieldsV1);
}

type Update = Writer & { readonly before: KubeObject | undefined; readonly after: KubeObject };

/**
 * Returns `after`, in which the writer owns what it changed. For all writes but apply.
 * @param managers Those that the client sent, if any.
 */
export function trackUpdate(
  update: Update,
  managers = readManagers(update.before) ?? [],
): KubeObject {
  const { type, before, after } = update;
  // An object without managers stays untracked until it is applied.
  if (before && managers.length === 0) return withManagers(after, []);
  const changes = diffFields(
    shapeOf(type),
    normalizeContent(type, before),
    normalizeContent(type, after),
  );
  const entry = createEntry(update, "Update", changes.written);
  return withManagers(after, capUpdaters(addEntry(release(managers, changes), entry)));
}

function addEntry(managers: ManagerEntry[], entry: ManagerEntry): ManagerEntry[] {
  if (!entry.fieldsV1) return managers;
  const previous = managers.find((other) => isSameManager(other, entry));
  return [
    ...managers.filter((other) => other !== previous),
    { ...entry, fieldsV1: union(previous?.fieldsV1, entry.fieldsV1) },
  ];
}

function capUpdaters(managers: ManagerEntry[]): ManagerEntry[] {
  const updaters = managers.filter(({ operation }) => operation === "Update").sort(compareEntries);
  const oldest = updaters.find(({ manager }) => manager !== overflowManager);
  if (!oldest || updaters.length <= maxUpdaters) return managers;
  const { subresource: _, ...entry } = oldest;
  return capUpdaters(
    addEntry(
      managers.filter((other) => other !== oldest),
      { ...entry, manager: overflowManager },
    ),
  );
}
