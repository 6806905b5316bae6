// Scrolling and row selection in the terminal UI.

import type { KeyAction } from "../model/index.ts";
import type { Row } from "./screen-content.ts";

/** How far beyond the viewport the selection may jump in one step. Longer text scrolls instead. */
const maxJump = 4;

/** Tracks the selected row by key, so that it stays selected when it moves. */
export class Cursor {
  /** The first visible row. */
  top = 0;
  /** Undefined until the user moves; until then, the first selectable row is selected. */
  #key: string | undefined;
  #index = 0;
  /** The user has scrolled, so the selected row may be out of view. */
  #hasScrolled = false;

  /** Scrolls to the selected row and returns its index, or undefined if it is out of view. */
  settle(rows: readonly Row[], height: number): number | undefined {
    const at = this.#find(rows);
    if (at >= 0 && !this.#hasScrolled) {
      const end = rows.findIndex(({ key }, index) => index > at && key !== rows[at]?.key);
      this.top = Math.max(this.top, (end < 0 ? rows.length : end) - height);
      // Leave one more row, which a sticky table heading may cover.
      this.top = Math.min(this.top, at < height - 1 && this.#isFirst(rows, at) ? 0 : at - 1);
    }
    this.top = Math.max(0, Math.min(this.top, rows.length - height));
    if (at < 0) return undefined;
    if (rows[at]?.key === this.#key) this.#index = at;
    const isCovered = at === this.top && rows[at]?.heading !== undefined;
    return at >= this.top && at < this.top + height && !isCovered ? at : undefined;
  }

  /** Returns false if the action is not a movement. */
  move(action: KeyAction, rows: readonly Row[], height: number): boolean {
    const at = this.settle(rows, height);
    if (action === "down") this.#step(rows, height, at, 1);
    else if (action === "up") this.#step(rows, height, at, -1);
    else if (action === "pageDown") this.#jump(rows, height, at, height - 1);
    else if (action === "pageUp") this.#jump(rows, height, at, 1 - height);
    else if (action === "last") this.#jump(rows, height, at, rows.length);
    else if (action === "first") this.reset();
    else return false;
    return true;
  }

  reset(): void {
    [this.top, this.#key, this.#index, this.#hasScrolled] = [0, undefined, 0, false];
  }

  #step(rows: readonly Row[], height: number, at: number | undefined, by: 1 | -1): void {
    const from = at ?? (by > 0 ? this.top : this.top + height);
    const isNext = (_: Row, index: number) => (index - from) * by > 0 && isStart(rows, index);
    const next = by > 0 ? rows.findIndex(isNext) : rows.findLastIndex(isNext);
    const isNear = next >= 0 && next >= this.top - maxJump && next < this.top + height + maxJump;
    if (isNear) this.#select(rows, next);
    else [this.top, this.#hasScrolled] = [this.top + by, true];
  }

  #jump(rows: readonly Row[], height: number, at: number | undefined, by: number): void {
    const target = (at ?? this.top) + by;
    this.top = Math.max(0, Math.min(this.top + by, rows.length - height));
    const visible = [...rows.keys()]
      .slice(this.top === 0 ? 0 : this.top + 1, this.top + height)
      .filter((index) => isStart(rows, index));
    const index = visible.find((each) => each >= target) ?? visible.at(-1);
    if (index !== undefined) this.#select(rows, index);
    this.#hasScrolled = true;
  }

  #select(rows: readonly Row[], index: number): void {
    [this.#key, this.#index, this.#hasScrolled] = [rows[index]?.key, index, false];
  }

  /** Finds the selected row or, if it is gone, the row that took its position. */
  #find(rows: readonly Row[]): number {
    const own = this.#key === undefined ? -1 : rows.findIndex(({ key }) => key === this.#key);
    if (own >= 0) return own;
    const next = rows.findIndex((_, index) => index >= this.#index && isStart(rows, index));
    return next >= 0 ? next : rows.findLastIndex((_, index) => isStart(rows, index));
  }

  #isFirst(rows: readonly Row[], at: number): boolean {
    return rows.findIndex(({ key }) => key !== undefined) === at;
  }
}

function isStart(rows: readonly Row[], index: number): boolean {
  const key = rows[index]?.key;
  return key !== undefined && key !== rows[index - 1]?.key;
}
