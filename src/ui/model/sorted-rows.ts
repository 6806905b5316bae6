// Sorted and grouped row collections with incremental updates.

type Row = { readonly id: string };

/** The read-only view of sorted rows. */
export interface Rows<T> {
  /** The array keeps its identity until a row changes. */
  readonly all: readonly T[];
  get(id: string): T | undefined;
}

export type Order<T> = (a: T, b: T) => number;

/** Keeps rows in a stable order. An update takes O(log n) comparisons. */
export class SortedRows<T extends Row> implements Rows<T> {
  readonly #rows: T[] = [];
  /** A snapshot, copied lazily. */
  #all: readonly T[] | undefined;
  readonly #byId = new Map<string, T>();
  readonly #order: Order<T>;

  constructor(order: Order<T>) {
    this.#order = (a, b) => order(a, b) || byText(a.id, b.id);
  }

  get all(): readonly T[] {
    this.#all ??= this.#rows.slice();
    return this.#all;
  }

  get size(): number {
    return this.#rows.length;
  }

  get(id: string): T | undefined {
    return this.#byId.get(id);
  }

  put(row: T): void {
    const old = this.#byId.get(row.id);
    if (old !== undefined && this.#order(old, row) === 0) this.#rows[this.#indexOf(old)] = row;
    else {
      this.remove(row.id);
      this.#rows.splice(this.#indexOf(row), 0, row);
    }
    this.#byId.set(row.id, row);
    this.#all = undefined;
  }

  remove(id: string): void {
    const old = this.#byId.get(id);
    if (old === undefined) return;
    this.#rows.splice(this.#indexOf(old), 1);
    this.#byId.delete(id);
    this.#all = undefined;
  }

  clear(): void {
    this.#rows.length = 0;
    this.#byId.clear();
    this.#all = undefined;
  }

  #indexOf(row: T): number {
    let [low, high] = [0, this.#rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#order(this.#rows[middle] as T, row) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const none: readonly never[] = [];

/** A secondary index of rows by a key. */
export class GroupedRows<T extends Row> {
  readonly #groups = new Map<string, SortedRows<T>>();
  readonly #keyOf: (row: T) => string;
  readonly #order: Order<T>;

  constructor(keyOf: (row: T) => string, order: Order<T>) {
    this.#keyOf = keyOf;
    this.#order = order;
  }

  get(key: string): readonly T[] {
    return this.#groups.get(key)?.all ?? none;
  }

  /** `old` is undefined for an insert, and `row` for a removal. */
  replace(old: T | undefined, row: T | undefined): void {
    if (old !== undefined && (row === undefined || this.#keyOf(row) !== this.#keyOf(old))) {
      const group = this.#groups.get(this.#keyOf(old));
      group?.remove(old.id);
      if (group?.size === 0) this.#groups.delete(this.#keyOf(old));
    }
    if (row === undefined) return;
    const group = this.#groups.get(this.#keyOf(row)) ?? new SortedRows(this.#order);
    this.#groups.set(this.#keyOf(row), group);
    group.put(row);
  }

  clear(): void {
    this.#groups.clear();
  }
}

/** Compares by code units, independent of the locale. */
export function byText(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** Natural order, with `n2` before `n10`. Does not allocate, since it sorts thousands of tasks. */
export function byName(a: string, b: string): number {
  if (a === b) return 0;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  const isInNumber = isDigit(a[at - 1]) || (isDigit(a[at]) && isDigit(b[at]));
  return (isInNumber && endOfNumber(a, at) - endOfNumber(b, at)) || byText(a, b);
}

function endOfNumber(text: string, from: number): number {
  let end = from;
  while (isDigit(text[end])) end += 1;
  return end;
}

function isDigit(char = ""): boolean {
  return char >= "0" && char <= "9";
}
