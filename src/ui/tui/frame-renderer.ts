// Turns frames into terminal output, writing only the cells that changed.

import { toAsciiGlyph } from "./glyphs.ts";
import type { Colour, Line, Span } from "./line.ts";
import { displayWidth, splitGraphemes } from "./text-width.ts";

export type Size = { readonly columns: number; readonly rows: number };
export type TerminalCapabilities = { readonly hasColour: boolean; readonly hasUnicode: boolean };

/** `glyph` is empty in the second column of a wide character. */
type Cell = { readonly glyph: string; readonly style: string };

/** Uses the terminal's palette, which the user has matched to the background. */
const colours: Readonly<Record<Colour, string>> = {
  plain: "",
  quiet: ";2",
  good: ";32",
  warning: ";33",
  broken: ";31",
  cyan: ";36",
  magenta: ";35",
  blue: ";94",
};
const emphases: Readonly<Record<Span["emphasis"], string>> = {
  none: "",
  bold: ";1",
  reverse: ";7",
};

const empty: Cell = { glyph: " ", style: "" };
/** Rewriting fewer cells than this is cheaper than moving the cursor. */
const shortestJump = 6;

export class FrameRenderer {
  readonly #capabilities: TerminalCapabilities;
  #shown: readonly (readonly Cell[])[] | undefined;
  #style = "";

  constructor(capabilities: TerminalCapabilities) {
    this.#capabilities = capabilities;
  }

  /** Forces the next frame to be written in full. */
  invalidate(): void {
    this.#shown = undefined;
  }

  /** Returns the output for a frame as one synchronized update, or "" if nothing changed. */
  update(lines: readonly Line[], { columns, rows }: Size): string {
    const next = Array.from({ length: rows }, (_, y) => this.#toCells(lines[y] ?? [], columns));
    const shown = this.#shown?.length === rows && this.#shown[0]?.length === columns && this.#shown;
    if (!shown) this.#style = "";
    const changes = next.map((cells, y) => this.#diffRow(cells, (shown || [])[y] ?? [], y));
    const text = (shown ? "" : "\x1b[0m\x1b[2J") + changes.join("");
    this.#shown = next;
    return text === "" ? "" : `\x1b[?2026h${text}\x1b[?2026l`;
  }

  #toCells(line: Line, columns: number): readonly Cell[] {
    const { hasColour, hasUnicode } = this.#capabilities;
    const cells: Cell[] = [];
    for (const { text, colour, emphasis } of line) {
      const style = (hasColour || colour === "quiet" ? colours[colour] : "") + emphases[emphasis];
      for (const glyph of splitGraphemes(text)) {
        const width = displayWidth(glyph);
        if (cells.length + width > columns) return padCells(cells, columns);
        if (width === 0) continue;
        if (glyph === " " && emphasis !== "reverse") cells.push(empty);
        else cells.push({ glyph: hasUnicode ? glyph : toAsciiGlyph(glyph, width), style });
        if (width === 2) cells.push({ glyph: "", style });
      }
    }
    return padCells(cells, columns);
  }

  #diffRow(cells: readonly Cell[], before: readonly Cell[], y: number): string {
    const differs = (x: number) => {
      const [cell, old] = [cells[x] ?? empty, before[x] ?? empty];
      return cell.glyph !== old.glyph || cell.style !== old.style;
    };
    const end = cells.findLastIndex((cell) => cell !== empty) + 1;
    let text = "";
    /** The cursor's column, if known. */
    let at: number | undefined;
    const moveTo = (x: number) => (at === x ? "" : `\x1b[${y + 1};${x + 1}H`);
    for (let x = 0; x < end; x += 1) {
      const cell = cells[x] ?? empty;
      const isShortGap =
        at === x && Array.from({ length: shortestJump }, (_, i) => x + i).some(differs);
      if (cell.glyph === "" || !(differs(x) || isShortGap)) continue;
      // A space looks the same in any colour.
      const style = cell === empty && !this.#style.endsWith(";7") ? this.#style : cell.style;
      text += moveTo(x) + this.#switchTo(style) + cell.glyph;
      // Terminals disagree on the width of emoji, so reposition the cursor after one.
      at = cell.glyph.length === 1 && cells[x + 1]?.glyph !== "" ? x + 1 : undefined;
    }
    const isLonger = before.some((cell, x) => x >= end && cell !== empty);
    return isLonger ? `${text}${moveTo(end)}${this.#switchTo("")}\x1b[K` : text;
  }

  #switchTo(style: string): string {
    if (style === this.#style) return "";
    this.#style = style;
    return `\x1b[0${style}m`;
  }
}

function padCells(cells: readonly Cell[], columns: number): readonly Cell[] {
  return [...cells, ...Array<Cell>(columns - cells.length).fill(empty)];
}
