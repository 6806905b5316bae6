// Measures what users have put into the replicated state, which every node holds in memory and
// writes to each snapshot. The totals are indexes, so only changed records are measured again.
//
// `apply` decides by these numbers: they must be the same after a snapshot, and in every release
// of a cluster version. Tasks and pod edits have limits of their own, and blobs are on disk.

import { countIndex } from "../../../lib/map-index.ts";
import type { ClusterState, Service, Token } from "../cluster-state.ts";
import { listNamedNamespaces } from "../namespace-scope.ts";
import type { StoredObject } from "../objects/stored-object.ts";
import type { Release, Settings } from "../releases/release-record.ts";
import type { StoredValue, StoredValueName } from "../secrets/stored-values.ts";

/** For the indexes and caches of each object or stored value. It also limits their number. */
const recordOverheadBytes = 1_024;
const valueOverheadBytes = 8;
const maxNamespaceLength = 63;
/** The key of the cluster's total. No namespace can have this name. */
const wholeCluster = "/";

const none = new Map<never, never>();
const encoder = new TextEncoder();

function measure(data: unknown): number {
  if (typeof data === "string") return valueOverheadBytes + measureText(data);
  let bytes = valueOverheadBytes;
  if (Array.isArray(data)) {
    for (const item of data) bytes += measure(item);
  } else if (typeof data === "object" && data !== null) {
    for (const [key, value] of Object.entries(data))
      if (value !== undefined) bytes += measureText(key) + measure(value);
  }
  return bytes;
}

function measureText(text: string): number {
  return /[\u0080-\uffff]/.test(text) ? encoder.encode(text).length : text.length;
}

/** A service changes far more often than its spec and templates. */
const partSizes = new WeakMap<object, number>();

function measureService({ spec, templates }: Service): number {
  let bytes = 0;
  for (const part of [spec, ...templates.values()])
    bytes += partSizes.getOrInsertComputed(part, measure);
  return bytes;
}

function listRecordedSpecs({ members, formerMembers = [] }: Release): readonly Settings[] {
  return [
    ...members.flatMap(({ settings, previousSettings }) => [settings, previousSettings]),
    ...formerMembers.flatMap(({ spec, previous }) => [spec, previous]),
  ].filter((each) => each !== undefined);
}

function measureReleases(history: readonly Release[]): number {
  const measureSpecs = (release: Release) =>
    sumBy(listRecordedSpecs(release), (part) => partSizes.getOrInsertComputed(part, measure));
  return sumBy(history, (release) =>
    partSizes.getOrInsertComputed(release, () => measureSpecs(release)),
  );
}

function sumBy<Item>(items: readonly Item[], sizeOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + sizeOf(item), 0);
}

/** The compressed body counts twice, since a node that serves it also holds the document. */
function measureObject({ body, labels, owners, record }: StoredObject): number {
  return recordOverheadBytes + 2 * body.length + measure([labels, owners, record]);
}

type Owned = { readonly name: string; readonly namespace?: string | null | undefined };

function scopesOf({ namespace }: Pick<Owned, "namespace">): readonly string[] {
  return namespace ? [namespace, wholeCluster] : [wholeCluster];
}

const serviceBytes = countIndex(({ spec }: Service) => scopesOf(spec), measureService);
const releaseBytes = countIndex((history: readonly Release[]) => {
  const [spec] = history.values().flatMap(listRecordedSpecs);
  return scopesOf(spec ?? {});
}, measureReleases);
const objectBytes = countIndex<StoredObject, string>(scopesOf, measureObject);
/** The names of volumes and networks stay after their services are removed. */
const ownedNameBytes = countIndex<Owned, string>(scopesOf, ({ name }) => measure(name));
const valueBytesByPrefix = countIndex(
  (value: StoredValue) => [...listPrefixes(value.name), wholeCluster],
  (value) => recordOverheadBytes + measure(value),
);
const tokensByNamespace = countIndex(({ namespaces }: Token) => listNamedNamespaces(namespaces));

/** The namespaces that `NAMESPACE_NAME` or `NAMESPACE@REGISTRY` may be named after, shortest first. */
function listPrefixes(name: string): readonly string[] {
  const separators = name.slice(0, maxNamespaceLength + 1).matchAll(/(?<=.)[_@]/g);
  return Array.from(separators, ({ index }) => name.slice(0, index));
}

/** The namespaces that have services, objects or tokens, in no particular order. */
export function listUsedNamespaces({
  services,
  objects = none,
  tokens,
}: ClusterState): ReadonlySet<string> {
  const names = new Set([
    ...serviceBytes(services).keys(),
    ...objectBytes(objects).keys(),
    ...tokensByNamespace(tokens).keys(),
  ]);
  names.delete(wholeCluster);
  return names;
}

/** A stored value counts for the namespace with the longest name that it is named after. */
export function namespaceOfValue(
  state: ClusterState,
  { name }: StoredValueName,
): string | undefined {
  const used = listUsedNamespaces(state);
  return listPrefixes(name).findLast((prefix) => used.has(prefix));
}

function sumScope(
  { services, releases = none, objects = none, owners = none, values = none }: ClusterState,
  scope: string,
): number {
  const indexes = [
    serviceBytes(services),
    releaseBytes(releases),
    objectBytes(objects),
    ownedNameBytes(owners),
    valueBytesByPrefix(values),
  ];
  return indexes.reduce((sum, index) => sum + (index.get(scope) ?? 0), 0);
}

export function measureCluster(state: ClusterState): number {
  return sumScope(state, wholeCluster);
}

export function measureNamespace(state: ClusterState, namespace: string): number {
  let bytes = sumScope(state, namespace);
  const valueBytes = valueBytesByPrefix(state.values ?? none);
  if (!valueBytes.has(namespace)) return bytes;
  // The values of a namespace `shop_test` have the prefix `shop` too.
  const used = listUsedNamespaces(state);
  for (const other of used) {
    if (!other.startsWith(`${namespace}_`)) continue;
    const parent = listPrefixes(other).findLast(
      (prefix) => prefix === namespace || used.has(prefix),
    );
    if (parent === namespace) bytes -= valueBytes.get(other) ?? 0;
  }
  return bytes;
}
