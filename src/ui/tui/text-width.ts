// Measures and word-wraps text by its width in terminal columns.

import { eastAsianWidth } from "get-east-asian-width";

/** Characters that are one column wide: ASCII, dashes, dots, arrows, bars and marks. */
const plain = /^[ -~\u00b7\u2010-\u2027\u203a\u2190-\u2193\u2500-\u25fc\u2717]*$/;
/**
 * A `skein` command counts as one word, so that it can be copied. Lists break at commas, and images
 * before the digest.
 */
const words = /\(?skein [a-z-](?:(?![,;.)] ).)*\S? *|.[^ ,@]*,* */g;

let segmenter: Intl.Segmenter | undefined;

export function splitGraphemes(text: string): readonly string[] {
  if (plain.test(text)) return [...text];
  segmenter ??= new Intl.Segmenter();
  return Array.from(segmenter.segment(text), ({ segment }) => segment);
}

/** Returns the width in terminal columns. */
export function displayWidth(text: string): number {
  if (plain.test(text)) return text.length;
  return splitGraphemes(text).reduce((sum, grapheme) => sum + graphemeWidth(grapheme), 0);
}

function graphemeWidth(grapheme: string): number {
  if (/^[\p{Mark}\p{Cf}]+$/u.test(grapheme)) return 0;
  if (/\p{Emoji_Presentation}|\p{Emoji}\ufe0f/u.test(grapheme)) return 2;
  return eastAsianWidth(grapheme.codePointAt(0) ?? 0);
}

export function widestWord(text: string): number {
  return Math.max(0, ...(text.match(words) ?? []).map((word) => displayWidth(word.trimEnd())));
}

/** Wraps to `width`, keeping the indentation. A word is broken only if it exceeds a line. */
export function wordWrap(text: string, width: number): readonly string[] {
  const fits = (part: string) => displayWidth(part.trimEnd()) <= width;
  if (fits(text)) return [text.trimEnd()];
  if (text.startsWith(" ") && width > 2)
    return wordWrap(text.slice(1), width - 1).map((line) => ` ${line}`);
  const parts = (text.match(words) ?? [])
    .flatMap((word) => (fits(word) ? word : word.split(/(?<= )/)))
    .flatMap((word) => (fits(word) ? word : splitGraphemes(word)));
  const lines: string[] = [];
  let line = "";
  for (const part of parts) {
    if (line !== "" && !fits(line + part)) {
      lines.push(line.trimEnd());
      line = "";
    }
    line += part;
  }
  return [...lines, line.trimEnd()];
}
