// A linearizability checker for the history of a read/write register.

/** One client call and its result. All times use the same clock. */
export type Operation = {
  readonly kind: "write" | "read";
  /** The value written or read. */
  readonly value: number;
  readonly begin: number;
  /**
   * When the response arrived. Undefined for a write without one, which may take effect at any
   * later time or never. Omit reads without a response.
   */
  readonly end: number | undefined;
};

/** `undecided` means that the search reached its state limit. */
export type Verdict = "linearizable" | "not_linearizable" | "undecided";

const defaultMaxStates = 200_000;

type Call = Operation & { readonly latest: number };

/**
 * Checks whether every operation on one register can be assigned a single instant between its start
 * and its end.
 *
 * Uses the backtracking search of Wing and Gong ("Testing and verifying concurrent objects", 1993)
 * with Lowe's memoization ("Testing for linearizability", 2017). Each step linearizes an operation
 * that started before the earliest remaining end. A search state is the set of linearized
 * operations plus the register's value. Linearizability is local, so each key can be checked
 * separately.
 */
export function checkRegister(
  operations: readonly Operation[],
  {
    initial = 0,
    maxStates = defaultMaxStates,
  }: { readonly initial?: number; readonly maxStates?: number } = {},
): Verdict {
  const calls = withLatestEnds(operations);
  return calls === undefined ? "not_linearizable" : new Search(calls, maxStates).run(initial);
}

/**
 * Sorts the calls and assigns each its latest possible time. An unacknowledged write is dropped if
 * its value was never read. If it was read and has no other writer, the write took effect before
 * the first such read ended.
 */
function withLatestEnds(operations: readonly Operation[]): readonly Call[] | undefined {
  const firstReadEnd = new Map<number, number>();
  const writers = new Map<number, number>();
  for (const { kind, value, end = Number.POSITIVE_INFINITY, begin } of operations) {
    if (end < begin) return undefined;
    if (kind === "write") writers.set(value, (writers.get(value) ?? 0) + 1);
    else firstReadEnd.set(value, Math.min(end, firstReadEnd.get(value) ?? end));
  }
  const calls: Call[] = [];
  for (const operation of operations) {
    const { kind, value, begin, end } = operation;
    if (end !== undefined) {
      calls.push({ ...operation, latest: end });
      continue;
    }
    const readEnd = firstReadEnd.get(value);
    if (kind === "read" || readEnd === undefined) continue;
    const isOnlyWriter = writers.get(value) === 1;
    // The value was read before its write started.
    if (isOnlyWriter && readEnd < begin) return undefined;
    calls.push({ ...operation, latest: isOnlyWriter ? readEnd : Number.POSITIVE_INFINITY });
  }
  return calls.sort((left, right) => left.begin - right.begin || left.latest - right.latest);
}

class Search {
  readonly #calls: readonly Call[];
  readonly #isTaken: Uint8Array;
  readonly #tried = new Set<string>();
  /** Remaining reads and writes per value. */
  readonly #readsLeft = new Map<number, number>();
  readonly #writesLeft = new Map<number, number>();
  #left: number;
  #statesLeft: number;

  constructor(calls: readonly Call[], maxStates: number) {
    this.#calls = calls;
    this.#isTaken = new Uint8Array(calls.length);
    // Writes that may never have happened are optional.
    this.#left = calls.filter(({ latest }) => Number.isFinite(latest)).length;
    this.#statesLeft = maxStates;
    for (const call of calls) this.#count(call, 1);
  }

  run(initial: number): Verdict {
    if (this.#explore(initial, 0)) return "linearizable";
    return this.#statesLeft > 0 ? "not_linearizable" : "undecided";
  }

  /** Depth-first; the depth is at most the number of calls. */
  #explore(value: number, start: number): boolean {
    if (this.#left === 0) return true;
    if (this.#statesLeft <= 0) return false;
    let from = start;
    while (this.#isTaken[from] === 1) from += 1;
    const { candidates, key } = this.#candidates(value, from);
    if (this.#tried.has(key)) return false;
    this.#tried.add(key);
    this.#statesLeft -= 1;
    // A read of the current value changes nothing, so it can be linearized greedily.
    const read = candidates.find((at) => this.#isRead(at, value));
    if (read !== undefined) return this.#take(read, from);
    // A value with remaining reads and no remaining write must not be overwritten.
    const isNeeded = (this.#readsLeft.get(value) ?? 0) > 0;
    if (isNeeded && (this.#writesLeft.get(value) ?? 0) === 0) return false;
    return candidates.some((at) => this.#calls[at]?.kind === "write" && this.#take(at, from));
  }

  #isRead(position: number, value: number): boolean {
    const call = this.#calls[position];
    return call?.kind === "read" && call.value === value;
  }

  /** Linearizes a call and continues, backtracking on failure. */
  #take(position: number, from: number): boolean {
    const call = this.#calls[position];
    if (call === undefined) return false;
    const isNeeded = Number.isFinite(call.latest);
    this.#isTaken[position] = 1;
    this.#count(call, -1);
    if (isNeeded) this.#left -= 1;
    if (this.#explore(call.value, from)) return true;
    this.#isTaken[position] = 0;
    this.#count(call, 1);
    if (isNeeded) this.#left += 1;
    return false;
  }

  #count({ kind, value }: Call, change: number): void {
    const counts = kind === "read" ? this.#readsLeft : this.#writesLeft;
    counts.set(value, (counts.get(value) ?? 0) + change);
  }

  /** Returns the calls that started before the earliest remaining end. */
  #candidates(value: number, from: number) {
    const candidates: number[] = [];
    let key = `${value}|${from}`;
    let firstEnd = Number.POSITIVE_INFINITY;
    for (let position = from; position < this.#calls.length; position += 1) {
      const call = this.#calls[position];
      if (call === undefined || call.begin > firstEnd) break;
      if (this.#isTaken[position] === 1) {
        key += `,${position}`;
        continue;
      }
      candidates.push(position);
      firstEnd = Math.min(firstEnd, call.latest);
    }
    return { candidates, key };
  }
}
