// Bounds what a reader makes of its input. A limit on the input's own size is not enough where one
// part can stand for another: an alias, a variable, a template, a copy or a compressed block.

import { formatBytes } from "./units.ts";

/** `length` counts the characters of text, or the bytes of binary data. */
export type ExpandedSize = { readonly values: number; readonly length: number };

/**
 * One budget serves a whole input, such as all files of a project. A reader spends from it at each
 * use of a value, also of one that is shared in memory, since serializing will copy it.
 */
export class ExpansionBudget<Place = void> {
  readonly #limits: ExpandedSize;
  readonly #createError: (limit: string, place: Place) => Error;
  #values = 0;
  #length = 0;

  /** `createError` gets the exceeded limit as text, such as `16 MiB` or `1000 values`. */
  constructor(limits: Partial<ExpandedSize>, createError: (limit: string, place: Place) => Error) {
    this.#limits = { values: Infinity, length: Infinity, ...limits };
    this.#createError = createError;
  }

  get isExceeded(): boolean {
    return this.#values > this.#limits.values || this.#length > this.#limits.length;
  }

  /** @throws once the total exceeds a limit, and on every call after that. */
  spend({ values = 0, length = 0 }: Partial<ExpandedSize>, place: Place): void {
    this.#values += values;
    this.#length += length;
    if (this.#values > this.#limits.values)
      throw this.#createError(`${this.#limits.values} values`, place);
    if (this.#length > this.#limits.length)
      throw this.#createError(formatBytes(this.#limits.length), place);
  }

  /** Spends the size of JSON data. It stops at the limit, however often the parts are shared. */
  spendJson(data: unknown, place: Place): void {
    this.spend({ values: 1, length: typeof data === "string" ? data.length : 0 }, place);
    if (Array.isArray(data)) {
      for (const item of data) this.spendJson(item, place);
    } else if (typeof data === "object" && data !== null) {
      for (const [key, value] of Object.entries(data)) {
        this.#length += key.length;
        this.spendJson(value, place);
      }
    }
  }
}
