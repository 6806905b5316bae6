// The terminal UI's scrollable log viewport.

import { formatLocalTime } from "../../lib/time-text.ts";
import type { LogLine, LogLines, Verb } from "../model/index.ts";
import { type Colour, chopped, cut, type Line, lengthOf, quiet, span } from "./line.ts";

export type LogLook = {
  readonly width: number;
  readonly height: number;
  readonly nowMs: number;
  /** How much of the task's name each line shows. */
  readonly names: "none" | "task" | "namespace";
  /** Text to highlight. */
  readonly match: string;
};

/** A viewport row: the index of a line, and of its wrapped part. */
type Position = { readonly index: number; readonly part: number };

const colours: readonly Colour[] = ["cyan", "magenta", "blue", "good"];

/** Follows new lines when scrolled to the end. Otherwise stays anchored to its top line. */
export class LogPane {
  isWrapped = true;
  hasTimes = true;
  #top: { readonly line: LogLine; readonly part: number } | undefined;
  #nameWidth = 0;

  get isFollowing(): boolean {
    return this.#top === undefined;
  }

  follow(): void {
    this.#top = undefined;
  }

  draw(lines: LogLines, look: LogLook): readonly Line[] {
    const { index, part } = this.#topOf(lines, look);
    const shown = lines.all.slice(index, index + look.height);
    const rows: Line[] = [];
    for (const line of shown) {
      if (rows.length < part + look.height) rows.push(...this.#rowsOf(line, look));
    }
    return rows.slice(part, part + look.height);
  }

  /** Returns false if the pane does not handle the action. */
  press(verb: Verb, lines: LogLines, look: LogLook): boolean {
    const page = Math.max(1, look.height - 1);
    const steps: Partial<Record<Verb, number>> = { up: -1, down: 1, pageUp: -page, pageDown: page };
    const by = steps[verb];
    if (verb === "wrap") this.isWrapped = !this.isWrapped;
    else if (verb === "times") this.hasTimes = !this.hasTimes;
    else if (verb === "last") this.follow();
    else if (verb === "first") this.#goTo({ index: 0, part: 0 }, lines, look);
    else if (by === undefined) return false;
    else this.#goTo(this.#moved(this.#topOf(lines, look), by, lines, look), lines, look);
    return true;
  }

  #goTo({ index, part }: Position, lines: LogLines, look: LogLook): void {
    const end = this.#end(lines, look);
    const line = lines.all[index];
    const isAtEnd = index > end.index || (index === end.index && part >= end.part);
    this.#top = isAtEnd || line === undefined ? undefined : { line, part };
  }

  #topOf(lines: LogLines, look: LogLook): Position {
    if (this.#top === undefined) return this.#end(lines, look);
    const { line, part } = this.#top;
    const index = lines.all.lastIndexOf(line, lines.placeAfter(line.time));
    // The line may have been evicted.
    if (index < 0) return { index: 0, part: 0 };
    return { index, part: Math.min(part, this.#rowsOf(line, look).length - 1) };
  }

  /** Returns the top position at which the last line is visible. */
  #end(lines: LogLines, look: LogLook): Position {
    for (const line of lines.all.slice(-look.height)) this.#nameOf(line, look);
    return this.#moved({ index: lines.all.length, part: 0 }, -look.height, lines, look);
  }

  #moved(from: Position, by: number, { all }: LogLines, look: LogLook): Position {
    const partsOf = (index: number) => this.#rowsOf(all[index] as LogLine, look).length;
    let [index, part] = [from.index, from.part + by];
    for (; part < 0 && index > 0; index -= 1) part += partsOf(index - 1);
    for (; index < all.length && part >= partsOf(index); index += 1) part -= partsOf(index);
    return { index, part: Math.max(0, part) };
  }

  #rowsOf(line: LogLine, look: LogLook): readonly Line[] {
    const name = this.#nameOf(line, look).padEnd(this.#nameWidth);
    const shade = [...line.task].reduce((sum, sign) => sum + sign.charCodeAt(0), 0);
    const lead = [
      quiet(this.hasTimes ? `${formatLocalTime(line.time, look.nowMs)} ` : ""),
      span(name, colours[shade % colours.length]),
    ];
    const text = highlighted(line.text, look.match);
    if (!this.isWrapped) return [cut([...lead, ...text], look.width)];
    const indent = lengthOf(lead);
    if (indent > look.width / 2) return chopped([...lead, ...text], look.width);
    return chopped(text, look.width - indent).map((part, index) => [
      ...(index === 0 ? lead : [span(" ".repeat(indent))]),
      ...part,
    ]);
  }

  #nameOf({ namespace, task, node }: LogLine, { names }: LogLook): string {
    const name = { none: node, task: `${task} ${node}`, namespace: `${namespace}/${task} ${node}` };
    this.#nameWidth = Math.max(this.#nameWidth, name[names].length + 2);
    return name[names];
  }
}

function highlighted(text: string, match: string): Line {
  if (match === "") return [span(text)];
  return text
    .split(new RegExp(`(${RegExp.escape(match)})`, "iu"))
    .map((part, index) => span(part, "plain", index % 2 === 1 ? "reverse" : "none"));
}
