// The strings of the source files that mention a command.

import { globSync, readFileSync } from "node:fs";
import ts from "typescript";

export const root = new URL("../../../", import.meta.url);

export type Message = {
  readonly text: string;
  readonly parts: readonly string[];
  readonly location: string;
};

/** Extracts a file's strings. `\ue000` marks each interpolation, whose code is in `parts`. */
function extractMessages(path: string): readonly Message[] {
  const code = readFileSync(new URL(path, root), "utf8");
  // Parsing is slow, so skip files without a command.
  if (!/(?:skein|kubectl) /.test(code)) return [];
  const source = ts.createSourceFile(path, code, ts.ScriptTarget.Latest);
  const found: Message[] = [];
  const add = (node: ts.Node, text: string, parts: readonly string[] = []) => {
    const { line } = source.getLineAndCharacterOfPosition(node.getStart(source));
    found.push({ text, parts, location: `${path}:${line + 1}` });
  };
  const visit = (node: ts.Node): void => {
    if (ts.isStringLiteral(node) || ts.isNoSubstitutionTemplateLiteral(node)) add(node, node.text);
    if (ts.isTemplateExpression(node)) {
      const parts = node.templateSpans.map(({ expression }) => expression.getText(source));
      const rest = node.templateSpans.map(({ literal }) => `\ue000${literal.text}`);
      add(node, node.head.text + rest.join(""), parts);
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return found;
}

export const sourceMessages = globSync("src/**/*.{ts,mjs}", { cwd: root }).flatMap(extractMessages);
