import { eastAsianWidth } from "get-east-asian-width";

/** One column each: ASCII, dashes and dots, arrows, and what bars and marks are drawn with. */
const plain = /^[ -~\u00b7\u2010-\u2027\u203a\u2190-\u2193\u2500-\u25fc\u2717]*$/;
/**
 * A command that a message gives is one word, so that it can be copied. A list breaks at commas,
 * and an image before its digest.
 */
const words = /\(?skein [a-z-](?:(?![,;.)] ).)*\S? *|.[^ ,@]*,* */g;

let segmenter: Intl.Segmenter | undefined;

/** What a reader takes for one character each. */
export function signsOf(text: string): readonly string[] {
  if (plain.test(text)) return [...text];
  segmenter ??= new Intl.Segmenter();
  return Array.from(segmenter.segment(text), ({ segment }) => segment);
}

/** How many columns of a terminal a line takes. */
export function widthOf(text: string): number {
  if (plain.test(text)) return text.length;
  return signsOf(text).reduce((sum, sign) => sum + widthOfSign(sign), 0);
}

function widthOfSign(sign: string): number {
  if (/^[\p{Mark}\p{Cf}]+$/u.test(sign)) return 0;
  if (/\p{Emoji_Presentation}|\p{Emoji}\ufe0f/u.test(sign)) return 2;
  return eastAsianWidth(sign.codePointAt(0) ?? 0);
}

export function widestWord(text: string): number {
  return Math.max(0, ...(text.match(words) ?? []).map((word) => widthOf(word.trimEnd())));
}

/** Lines of at most that width, indented alike. A word is broken only if no line holds it. */
export function wrapped(text: string, width: number): readonly string[] {
  const fits = (part: string) => widthOf(part.trimEnd()) <= width;
  if (fits(text)) return [text.trimEnd()];
  if (text.startsWith(" ") && width > 2)
    return wrapped(text.slice(1), width - 1).map((line) => ` ${line}`);
  const parts = (text.match(words) ?? [])
    .flatMap((word) => (fits(word) ? word : word.split(/(?<= )/)))
    .flatMap((word) => (fits(word) ? word : signsOf(word)));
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
