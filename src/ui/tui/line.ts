// Styled lines of terminal text, with width-aware truncation, padding and wrapping.

import type { Phrase, Tone } from "../model/index.ts";
import { signsOf, widthOf, wrapped } from "./text-width.ts";

/** The extra colours only distinguish log sources. */
export type Colour = Tone | "cyan" | "magenta" | "blue";

/** Created by {@link span}, so its text has no control characters. */
export type Span = {
  readonly text: string;
  readonly colour: Colour;
  readonly emphasis: "none" | "bold" | "reverse";
};

export type Line = readonly Span[];

/** Control characters, line separators and bidirectional overrides. */
const steering = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu;

/** Escapes control characters as `\u001b`, like all CLI output. */
export function span(
  text: string,
  colour: Colour = "plain",
  emphasis: Span["emphasis"] = "none",
): Span {
  const shown = text.replace(steering, (sign) => {
    if (sign === "\t") return "  ";
    return sign === "\n" ? " " : `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`;
  });
  return { text: shown, colour, emphasis };
}

export const quiet = (text: string): Span => span(text, "quiet");
export const bold = (text: string, colour?: Colour): Span => span(text, colour, "bold");
export const said = ({ text, tone }: Phrase): Span => span(text, tone);
export const blank = (columns: number): Span => span(" ".repeat(Math.max(0, columns)));

export function textOf(line: Line): string {
  return line.map(({ text }) => text).join("");
}

export function lengthOf(line: Line): number {
  return line.reduce((sum, { text }) => sum + widthOf(text), 0);
}

/** Splits a line into parts of at most `width` columns, at any character. */
export function chopped(line: Line, width: number): readonly Line[] {
  const parts: Span[][] = [[]];
  let used = 0;
  for (const whole of line) {
    let text = "";
    for (const sign of signsOf(whole.text)) {
      const columns = widthOf(sign);
      if (used > 0 && used + columns > width) {
        parts.at(-1)?.push({ ...whole, text });
        parts.push([]);
        [text, used] = ["", 0];
      }
      text += sign;
      used += columns;
    }
    parts.at(-1)?.push({ ...whole, text });
  }
  return parts;
}

/** Truncates with an ellipsis. */
export function cut(line: Line, width: number): Line {
  if (lengthOf(line) <= width) return line;
  if (width < 1) return [];
  const [start = []] = chopped(line, width - 1);
  return [...(lengthOf(start) < width ? start : []), span("…", start.at(-1)?.colour)];
}

/** Truncates before the last span, if that leaves enough columns. */
export function cutBeforeEnd(line: Line, width: number): Line {
  const end = line.slice(-1);
  const room = width - lengthOf(end);
  return room < 6 ? cut(line, width) : [...cut(line.slice(0, -1), room), ...end];
}

/** Pads or truncates to exactly `width`. */
export function fitted(line: Line, width: number, side: "left" | "right" = "left"): Line {
  const kept = cut(line, width);
  const rest = blank(width - lengthOf(kept));
  return side === "left" ? [...kept, rest] : [rest, ...kept];
}

/** Aligns `right` to the right edge, truncating `left` if needed. */
export function apart(left: Line, right: Line, width: number): Line {
  const room = width - lengthOf(right);
  return room < 12 ? cut(left, width) : [...fitted(cut(left, room - 2), room), ...right];
}

/** Joins as many leading parts as fit. */
export function asManyAs(parts: readonly Line[], width: number, gap = 2): Line {
  let line: Line = [];
  for (const part of parts) {
    const longer = line.length === 0 ? part : [...line, blank(gap), ...part];
    if (lengthOf(longer) > width) break;
    line = longer;
  }
  return line;
}

/** Word-wraps a sentence after a prefix, with a hanging indent. */
export function flowed(lead: Line, sentence: Span, width: number): readonly Line[] {
  const indent = lengthOf(lead);
  return wrapped(sentence.text, Math.max(8, width - indent)).map((text, index) => [
    ...(index === 0 ? lead : [blank(indent)]),
    { ...sentence, text },
  ]);
}

export function restyled(line: Line, style: Partial<Omit<Span, "text">>): Line {
  return line.map((each) => ({ ...each, ...style }));
}
