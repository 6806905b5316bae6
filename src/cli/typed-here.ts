/** By which options a command was told whom to ask. */
export type Asked = {
  readonly host?: string;
  readonly context?: string;
  readonly tokenFile?: string;
};

/** A command that a message gives: it stands behind a colon, a comma or a bracket. */
const given = /(?<=[:;,] |\()skein (?=[a-z])/g;
/** What is meant for another machine than the one that was asked. */
const elsewhere = /\b(?:on (?:another|a member|a cluster node)|Recover there)\b[^.]*$/;

/**
 * A message whose commands work as typed where this one was: whoever has named a node with `--host`
 * or `--context` has to name it again.
 */
export function typedHere(text: string, { host, context, tokenFile }: Asked): string {
  if (host === undefined && context === undefined) return text;
  const options = { "--host": host, "--context": context, "--token-file": tokenFile };
  const words = Object.entries(options).flatMap(([option, value]) =>
    value === undefined ? [] : [`${option} ${quoted(value)} `],
  );
  return text.replace(given, (start, offset: number) =>
    elsewhere.test(text.slice(0, offset)) ||
    /^(?:daemon|ctx)\b/.test(text.slice(offset + start.length))
      ? start
      : start + words.join(""),
  );
}

/** As a shell takes it for one word. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
