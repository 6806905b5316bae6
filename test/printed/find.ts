import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import ts from "typescript";
import { root } from "../../scripts/run.ts";
import { aliasTables } from "../../src/cli/compat/table/tools.ts";
import { findTranscriptsInPage } from "./transcripts/find.ts";

/** A command that appears in the docs or in a message. */
export type PrintedCommand = {
  /** Interpolations appear as their source code, in «guillemets». */
  readonly text: string;
  readonly file: string;
  readonly line: number;
  /** A sentence may omit a command's arguments; a hint or code block must not. */
  readonly isInSentence: boolean;
  /** The Compose files on the same page, nearest first. */
  readonly manifests: readonly string[];
};

/** Program names that identify a command in prose. In a shell block, every line is one. */
const programs =
  `skein bin/skein sudo apt apt-get certutil chmod chown curl dnf docker docker-compose eval(?=.")
  firewall-cmd git gpasswd htpasswd ip iptables journalctl ln loginctl modprobe newgrp nft
  node(?=.\\S+js) npm(?!.is\\b) npx rm(?=.-) scp setcap source(?=.<) ssh sysctl systemctl timedatectl ufw
  useradd userdel usermod`.split(/\s+/);
const start = `(?:[A-Z_]+=\\S+ |\\w+=\\$\\()*(?:${programs.join("|")}) (?=[^ ])`;
const isCommand = (text: string) => new RegExp(`^${start}`).test(text);

/**
 * Their commands depend on each other. test/e2e/install/tutorial.long.online.test.ts and
 * test/e2e/kubernetes/guide.test.ts run them in order.
 */
const scriptedPages = ["docs/tutorial.md", "docs/kubernetes/guide.md"];

export function findPrinted(): readonly PrintedCommand[] {
  const each = (patterns: readonly string[], find: typeof findInPage) =>
    globSync(patterns, { cwd: root, exclude: scriptedPages })
      .sort()
      .flatMap((file) => find(file, readFileSync(join(root, file), "utf8")));
  return [
    ...each(["README.md", "CHANGELOG.md", "{docs,examples}/**/*.md"], findInPage),
    ...findAliasReplacements(),
    ...each(["src/**/*.{ts,tsx,mjs}", "scripts/demo.ts"], findInSource),
    ...each(["bin/skein"], (file, text) =>
      findInSource(file, text.replace(/^.*?("[^"\n]*: [^"\n]*").*$|^.+$/gm, "$1;")),
    ),
  ];
}

/** The commands that aliases run or suggest. They count as part of the page on aliases. */
function findAliasReplacements(): readonly PrintedCommand[] {
  return aliasTables
    .flatMap(({ aliases }) => aliases)
    .filter(({ replacement }) => replacement)
    .map(({ replacement }) => ({
      text: `skein ${replacement}`,
      file: "docs/reference/other-tools.md",
      line: 1,
      isInSentence: true,
      manifests: [],
    }));
}

/** Leaves out the blocks of the page's transcripts, which run in order and with their output. */
export function findInPage(file: string, page: string): readonly PrintedCommand[] {
  const shown = [...page.matchAll(/^```yaml\n(.*?)^```/gms)]
    .map(({ 1: text = "", index }) => ({ text, line: page.slice(0, index).split("\n").length }))
    .filter(({ text }) => /^services:/m.test(text));
  const transcribed = findTranscriptsInPage(file, page)
    .flatMap(({ blocks }) => blocks)
    .filter(({ savedAs }) => savedAs === undefined);
  let fence: string | undefined;
  let continued = "";
  return page.split("\n").flatMap((raw, index) => {
    if (transcribed.some(({ line, lastLine }) => line <= index + 1 && index < lastLine)) return [];
    const row = continued + raw.trim();
    continued = fence !== undefined && row.endsWith("\\") ? row.slice(0, -1) : "";
    if (continued !== "") return [];
    if (row.startsWith("```")) fence = fence === undefined ? row.slice(3) : undefined;
    else if (row.startsWith("#!")) fence = "script";
    const manifests = [
      ...shown.filter(({ line }) => line <= index).reverse(),
      ...shown.filter(({ line }) => line > index),
    ].map(({ text }) => text);
    return findInRow(row, fence).map((found) => ({
      ...found,
      file,
      line: index + 1,
      manifests,
    }));
  });
}

type Found = Pick<PrintedCommand, "text" | "isInSentence">;

function findInRow(row: string, fence: string | undefined): readonly Found[] {
  if (row === "" || row.startsWith("```")) return [];
  if (fence === undefined) return findInBackticks(row.replaceAll("\\|", "|"));
  // Commands in YAML run in a container, so only comments count.
  if (fence === "yaml") return findInMessage(/# .*/.exec(row)?.[0] ?? "");
  const [, prompt, text = "", comment = ""] =
    /^(\w*\$ |\w+# )?(.*?)((?:^| +)# .*)?$/.exec(row) ?? [];
  const isTyped = prompt !== undefined || /^(?:ba|z|fi)?sh$/.test(fence) || isCommand(text);
  if (!isTyped || text === "") return findInMessage(row);
  return [{ text, isInSentence: false }, ...findInBackticks(comment)];
}

function findInBackticks(text: string): readonly Found[] {
  return [...text.matchAll(/`([^`]+)`/g)]
    .map(([, code = ""]) => ({ text: code, isInSentence: true }))
    .filter(({ text: code }) => isCommand(code));
}

const commandPattern = new RegExp(
  // Any program at the start of a hint, or `skein` anywhere,
  `(?:(?<=[:;,] |\\(|^ *|  )${start}|(?<=[ "])skein (?=[a-z«-]))` +
    // up to the punctuation of the surrounding sentence.
    `(?:«.*?»|'[^'\\n]*'|[$<]\\(.*?\\)|(?![.:;,](?: |$)|  )[^()"\\n])+`,
  "gm",
);

/** Finds the commands in a message. */
export function findInMessage(message: string): readonly Found[] {
  const hints = [...message.replace(/`[^`]+`/g, "``").matchAll(commandPattern)].map((match) => ({
    text: match[0].trim(),
    isInSentence: false,
  }));
  return [...findInBackticks(message), ...hints];
}

export function findInSource(file: string, code: string): readonly PrintedCommand[] {
  if (!new RegExp(`\\b${start}`).test(code)) return [];
  const source = ts.createSourceFile(file, code, ts.ScriptTarget.Latest);
  const hole = (node: ts.Node) => `«${node.getText(source).replace(/[\s`]+/g, "")}»`;
  const textOf = (node: ts.Node): string => {
    if (ts.isStringLiteralLike(node)) return node.text;
    if (!ts.isTemplateExpression(node)) return "";
    const rest = node.templateSpans.map((span) => hole(span.expression) + span.literal.text);
    return node.head.text + rest.join("");
  };
  const found: PrintedCommand[] = [];
  const visit = (node: ts.Node): void => {
    const text = textOf(node);
    for (const each of text.includes(" ") ? findInMessage(text) : []) {
      const { line } = source.getLineAndCharacterOfPosition(node.getStart(source));
      found.push({ ...each, file, line: line + 1, manifests: [] });
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return found;
}
