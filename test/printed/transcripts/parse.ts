/** A command of a `console` block, or a whole `sh` block. */
export type ShownCommand = {
  /** The command as the page shows it, with its prompt. */
  readonly shown: string;
  readonly command: string;
  /** The host that the prompt names, as in `n2$ `. */
  readonly on: string | undefined;
  /** Undefined for an `sh` block, which shows no output. */
  readonly expected: string | undefined;
  readonly line: number;
};

/** A fenced code block of a page. */
export type Block = {
  readonly language: string;
  readonly text: string;
  /** The lines of its opening and closing fences. */
  readonly line: number;
  readonly lastLine: number;
  /** The `##` heading that it is under. */
  readonly section: string;
  /** The text between the previous block and this one. */
  readonly prose: string;
  /** The file name, if the prose says "Save this as `NAME`". */
  readonly savedAs: string | undefined;
};

const fencedBlock = /^( *)```(\w*)\n(.*?)^\1```$/gms;
const prompt = /^([\w-]*)\$ /;

export function parseBlocks(page: string): readonly Block[] {
  const lineAt = (offset: number) => page.slice(0, offset).split("\n").length;
  let section = "";
  let proseStart = 0;
  return [...page.matchAll(fencedBlock)].map((match) => {
    const [whole, indent = "", language = "", text = ""] = match;
    const prose = page.slice(proseStart, match.index);
    proseStart = match.index + whole.length;
    section = prose.match(/(?<=^## ).*/gm)?.at(-1) ?? section;
    const fileNames = prose.match(/(?<=[Ss]ave this as `)[^`]+/g);
    return {
      language,
      text: text.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
      line: lineAt(match.index),
      lastLine: lineAt(proseStart),
      section,
      prose,
      savedAs: language === "console" ? undefined : fileNames?.at(-1),
    };
  });
}

/** Splits a `console` block at its prompts. Any other block is one script. */
export function parseCommands({ language, text, line }: Block): readonly ShownCommand[] {
  if (language !== "console") {
    const script = text.trim();
    const command = script.includes("\n") ? `set -e\n${script}` : withoutComment(script);
    return [{ shown: script, command, on: undefined, expected: undefined, line: line + 1 }];
  }
  if (!prompt.test(text)) throw new Error(`the console block in line ${line} must begin with "$ "`);
  let nextLine = line + 1;
  return text.split(/^(?=[\w-]*\$ )/m).map((part) => {
    const rows = part.split("\n").slice(0, -1);
    const length = countCommandRows(rows);
    const shown = rows.slice(0, length).join("\n");
    const firstLine = nextLine;
    nextLine += rows.length;
    return {
      shown,
      command: withoutComment(shown.replace(prompt, "").replaceAll(/ *\\\n */g, " ")),
      on: prompt.exec(shown)?.[1] || undefined,
      expected: rows.slice(length).join("\n"),
      line: firstLine,
    };
  });
}

/** A command continues after a backslash, and to the end of its here-document. */
function countCommandRows(rows: readonly string[]): number {
  const count = rows.findIndex((row) => !row.endsWith("\\")) + 1;
  const delimiter = /(?<!<)<< ?['"]?(\w+)/.exec(rows.slice(0, count).join(" "))?.[1];
  return delimiter === undefined ? count : Math.max(count, rows.indexOf(delimiter) + 1);
}

/** A `#` after a quote may be part of an argument, so it is left to the shell. */
function withoutComment(command: string): string {
  return command.replace(/^([^'"\n]*?) +# .*$/, "$1");
}
