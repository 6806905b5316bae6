// Resolves the classes of routes, gateways and frontends to the addresses that may use them.

import { intersectRanges } from "../../spec/network/allow-list.ts";
import { findAutomation } from "../automation/records.ts";
import type { ClassUse } from "../automation/route-class.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import type { ObjectRecord, RecordOf } from "../objects/records.ts";
import {
  findObject,
  hasRecord,
  objectKey,
  recordsOf,
  type StoredObject,
} from "../objects/stored-object.ts";
import { isWellKnownClass, toClassName } from "./class-names.ts";
import { hasPlaceholder } from "./placeholders.ts";
import { isPrivateName } from "./private-names.ts";
import type { RouteParent } from "./route-record.ts";

const classifiedTypes = ["route", "gateway", "frontend"] as const;

export type ClassifiedRecord = RecordOf<(typeof classifiedTypes)[number]>;

export function canHaveClasses(record: ObjectRecord | undefined): record is ClassifiedRecord {
  return classifiedTypes.some((type) => type === record?.type);
}

export function isClassDecided(state: ClusterState, name: string): boolean {
  return findAutomation(state, "routeClass", name) !== undefined;
}

/** Whether the object admits nobody until an admin decides on this class. */
export function awaitsDecision(state: ClusterState, { name, isRestricted }: ClassUse): boolean {
  return isRestricted === true && !isClassDecided(state, name);
}

/** Whether no admin has said who may use a class that is closed, or is not well known. */
export function needsDecision(state: ClusterState, { name, isRestricted }: ClassUse): boolean {
  const decision = findAutomation(state, "routeClass", name);
  if (decision !== undefined) return decision.spec.isAssumed === true;
  return isRestricted === true || !isWellKnownClass(name);
}

/** The addresses that all of these classes allow. Undefined for everyone. */
export function allowedByClasses(
  state: ClusterState,
  classes: readonly ClassUse[] = [],
): string[] | undefined {
  let allowed: string[] | undefined;
  for (const use of classes) {
    if (awaitsDecision(state, use)) return [];
    allowed = intersectRanges(allowed, findAutomation(state, "routeClass", use.name)?.spec.allow);
  }
  return allowed;
}

/** The addresses that any of these gateways allows. A missing one never opens a restricted route. */
export function allowedByParents(
  state: ClusterState,
  parents: readonly RouteParent[],
): string[] | undefined {
  const lists = parents
    .map((parent) => classesOfParent(state, parent))
    .filter((classes) => classes.length > 0)
    .map((classes) => allowedByClasses(state, classes));
  const wasRefused = (parent: RouteParent) => hasPlaceholder(state, { ...parent, kind: "Gateway" });
  if (lists.length === 0) return parents.some(wasRefused) ? [] : undefined;
  if (lists.includes(undefined)) return undefined;
  return [...new Set(lists.flatMap((list) => list ?? []))];
}

export function classesOfParent(state: ClusterState, parent: RouteParent): readonly ClassUse[] {
  const gateway = findObject(state, { ...parent, kind: "Gateway" });
  if (hasRecord(gateway, "gateway")) return gateway.record.classes ?? [];
  if (parent.classes !== undefined) return parent.classes;
  return isPrivateName(parent.name) ? [{ name: toClassName(parent.name) }] : [];
}

/** Replaces a record's own classes. Those that stay keep their marks. */
export function withClassNames(
  record: ClassifiedRecord,
  names: readonly string[],
): ClassifiedRecord {
  const { classes: known = [], ...rest } = record;
  const classes = names.map((name) => known.find((use) => use.name === name) ?? { name });
  return { ...rest, ...(classes.length > 0 && { classes }) };
}

/**
 * Copies into a record that its classes are restricted, and which classes its gateways have. It
 * then stays closed without the decision or the gateway.
 */
export function pinClasses(state: ClusterState, record: ObjectRecord): ObjectRecord {
  if (!canHaveClasses(record)) return record;
  const pin = (use: ClassUse): ClassUse => ({
    name: use.name,
    ...(allowedByClasses(state, [use]) && { isRestricted: true }),
  });
  if (record.type !== "route" || record.parents === undefined)
    return record.classes ? { ...record, classes: record.classes.map(pin) } : record;
  const parents = record.parents.map((parent) => {
    const classes = classesOfParent(state, parent).map(pin);
    return classes.length > 0 ? { ...parent, classes } : parent;
  });
  return { ...record, parents };
}

type ClassUser = ClassUse & { readonly object: StoredObject };

/** Lists each class of each object, including those of a route's gateways. */
export function listClassUsers(state: ClusterState): readonly ClassUser[] {
  const users: ClassUser[] = [];
  for (const object of classifiedTypes.flatMap((type) => [...recordsOf(state, type).values()])) {
    const { record } = object;
    const parents = record.type === "route" ? (record.parents ?? []) : [];
    const inherited = parents.flatMap((parent) => classesOfParent(state, parent));
    const byName = new Map([...(record.classes ?? []), ...inherited].map((use) => [use.name, use]));
    for (const use of byName.values()) users.push({ ...use, object });
  }
  return users.sort((a, b) => compareText(objectKey(a.object), objectKey(b.object)));
}

export function listStoredClasses(record: ObjectRecord | undefined): readonly ClassUse[] {
  if (record?.type === "gateway" || record?.type === "frontend") return record.classes ?? [];
  if (record?.type !== "route") return [];
  return [record, ...(record.parents ?? [])].flatMap(({ classes = [] }) => classes);
}
