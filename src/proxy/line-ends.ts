/**
 * The same answer with CRLF where a line of its head ends in a bare LF, as those of CGI programs do;
 * undefined where none does. The proxy then reads the very octets that its client will.
 */
export function withProperLineEnds(answer: Buffer): Buffer | undefined {
  const text = answer.toString("latin1");
  const blankLine = /\n\r?\n/.exec(text);
  const headEnd = blankLine === null ? text.length : blankLine.index + blankLine[0].length;
  const head = text.slice(0, headEnd).replaceAll(/\r?\n/g, "\r\n");
  if (head.length === headEnd) return undefined;
  return Buffer.concat([Buffer.from(head, "latin1"), answer.subarray(headEnd)]);
}
