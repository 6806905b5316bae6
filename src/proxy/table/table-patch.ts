// Transfers a route table as its difference to the receiver's table, in parts of bounded size.

import { z } from "zod";
import { diffMaps } from "../../lib/persistent-map.ts";
import { sameValue } from "../../model/state/index.ts";
import {
  emptyTable,
  type IndexedTable,
  type Section,
  sections,
  type TableEntries,
  type TableSections,
  updateEntries,
} from "./indexed-table.ts";
import { entrySchemas, headSchema } from "./table-schema.ts";
import { diffValues, patchValue, type ValuePatch, valuePatchSchema } from "./value-patch.ts";

export const patchPartSchema = z.object({
  /** The version that the patch applies to. With 0, the patch holds the whole table. */
  base: z.int().nonnegative(),
  version: z.int().positive(),
  /** Counts the parts of one patch from 0. */
  index: z.int().nonnegative(),
  /** Section, key and patch of each entry. Null deletes the entry. */
  changes: z.array(z.tuple([z.enum(sections), z.string(), valuePatchSchema.nullable()])),
  /** Only the last part has it. */
  head: valuePatchSchema.optional(),
});

export type PatchPart = z.infer<typeof patchPartSchema>;
export type VersionedTable = { readonly version: number; readonly table: IndexedTable };

/** The base of a whole table, and what a proxy has before its first. */
export const noTable: VersionedTable = { version: 0, table: emptyTable };

/** Tasks and endpoints in one part. Validating them takes a few milliseconds. */
const partWeight = 500;

const weights: { readonly [S in Section]?: (entry: TableEntries[S]) => number } = {
  ports: ({ backend }) => backend.endpoints.length,
  hostRoutes: (routes) => routes.reduce((sum, { backend }) => sum + backend.endpoints.length, 0),
  services: ({ tasks, places }) => tasks.length + places.length,
};

/** Yields the parts that turn `base` into `next`. Each is computed when it is requested. */
export function* diffTables(
  base: VersionedTable,
  next: VersionedTable,
): Generator<PatchPart, undefined> {
  let part: PatchPart = { base: base.version, version: next.version, index: 0, changes: [] };
  let total = 0;
  for (const section of sections) {
    for (const { key, patch, weight } of diffSection(section, base.table, next.table)) {
      if (total >= partWeight) {
        yield part;
        part = { ...part, index: part.index + 1, changes: [] };
        total = 0;
      }
      part.changes.push([section, key, patch]);
      total += weight;
    }
  }
  yield { ...part, head: diffValues(base.table.head, next.table.head) };
}

function* diffSection<S extends Section>(section: S, base: TableSections, next: TableSections) {
  for (const { key, before, after } of diffMaps<string, TableEntries[S]>(
    base[section],
    next[section],
  )) {
    if (after === undefined) yield { key, patch: null, weight: 1 };
    else
      yield { key, patch: diffValues(before, after), weight: 1 + (weights[section]?.(after) ?? 0) };
  }
}

/** Validates and collects the parts of a patch. The new table exists only once all have arrived. */
export class PatchReceiver {
  #pending: PendingTable | undefined;

  /**
   * Returns `mismatch` unless the part applies to `current` and follows the previous part.
   * Throws if an entry is invalid. Both discard the patch.
   */
  receive(current: VersionedTable, part: PatchPart): VersionedTable | "incomplete" | "mismatch" {
    const pending = part.index === 0 ? new PendingTable(current, part) : this.#pending;
    this.#pending = undefined;
    if (!pending?.accepts(current, part)) return "mismatch";
    pending.add(part);
    if (part.head !== undefined) return { version: part.version, table: pending.finish(part.head) };
    this.#pending = pending;
    return "incomplete";
  }

  /**
   * Returns the entries of a first table that have arrived. The complete table is derived from them.
   * Undefined for later tables, where old and new entries may contradict each other.
   */
  previewFirstTable(): TableSections | undefined {
    return this.#pending?.isFirst ? this.#pending.mergeUpdates() : undefined;
  }
}

class PendingTable {
  readonly #current: VersionedTable;
  readonly #base: VersionedTable;
  readonly #version: number;
  readonly #updates: { readonly [S in Section]: Map<string, TableEntries[S] | undefined> } = {
    ports: new Map(),
    hostRoutes: new Map(),
    local: new Map(),
    metered: new Map(),
    services: new Map(),
    nodes: new Map(),
  };
  #merged: TableSections;
  #parts = 0;

  constructor(current: VersionedTable, { base, version }: PatchPart) {
    this.#current = current;
    this.#merged = current.table;
    this.#base = base === 0 ? noTable : current;
    this.#version = version;
    if (base !== 0) return;
    // A whole table deletes the entries that it does not list.
    for (const section of sections) {
      for (const key of current.table[section].keys()) this.#updates[section].set(key, undefined);
    }
  }

  get isFirst(): boolean {
    return this.#current.version === 0;
  }

  accepts(current: VersionedTable, { base, version, index }: PatchPart): boolean {
    const isNext = version === this.#version && index === this.#parts;
    return (
      isNext &&
      current === this.#current &&
      base === this.#base.version &&
      version > current.version
    );
  }

  add({ changes }: PatchPart): void {
    for (const [section, key, patch] of changes) this.#patchEntry(section, key, patch);
    this.#parts += 1;
  }

  finish(head: ValuePatch): IndexedTable {
    return {
      head: headSchema.parse(patchValue(this.#base.table.head, head)),
      ...this.mergeUpdates(),
    };
  }

  mergeUpdates(): TableSections {
    const update = <S extends Section>(section: S) =>
      updateEntries<string, TableEntries[S]>(this.#merged[section], this.#updates[section]);
    this.#merged = {
      ports: update("ports"),
      hostRoutes: update("hostRoutes"),
      local: update("local"),
      metered: update("metered"),
      services: update("services"),
      nodes: update("nodes"),
    };
    for (const section of sections) this.#updates[section].clear();
    return this.#merged;
  }

  #patchEntry<S extends Section>(section: S, key: string, patch: ValuePatch | null): void {
    const before = this.#base.table[section].get(key);
    const entry =
      patch === null ? undefined : entrySchemas[section].parse(patchValue(before, patch));
    // Comparing now spreads that work over the parts.
    if (sameValue(entry, this.#current.table[section].get(key))) this.#updates[section].delete(key);
    else this.#updates[section].set(key, entry);
  }
}
