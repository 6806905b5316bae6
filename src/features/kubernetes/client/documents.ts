// Splits a YAML or JSON file into documents, and explains its syntax errors.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { findSyntaxProblems } from "../../../compose/load/syntax-problems.ts";
import type { ManifestFile } from "../../../compose/load/tree-builder.ts";
import { ExpansionBudget } from "../../../lib/expansion-budget.ts";
import { messageOf } from "../../../lib/index.ts";
import { type ParsedYaml, parseYamlSyntax, toJson, tryParseJson } from "../schema/yaml.ts";
import { type Outline, outlineJson, outlineYaml } from "./outline.ts";

/** The part of a file from one `---` to the next. */
type Section = ManifestFile & { readonly firstLine: number };

export type Document = Section & { readonly value: unknown; readonly outline: Outline };

/** Any row of dashes or the like, and the single long dash that word processors make of `---`. */
const separatorLookalike = /^\s*(?:[-_=*~]{2,}|[-\u2010-\u2015]*[\u2010-\u2015]-*)\s*(?:#.*)?$/;

export function errorAt({ name }: ManifestFile, line: number, problem: string): DeployError {
  return new DeployError("usage", `${name}:${line}: ${problem}`);
}

/** For all documents together. Each has the limits of an object as well. */
export function createManifestBudget(): ExpansionBudget<Section> {
  return new ExpansionBudget(
    { values: 2_000_000, length: 32 * 2 ** 20 },
    (limit, section: Section) =>
      errorAt(
        section,
        section.firstLine,
        `the manifests exceed ${limit} with their aliases expanded. Deploy them in parts.`,
      ),
  );
}

export function* readDocuments(
  file: ManifestFile,
  budget = createManifestBudget(),
): Generator<Document> {
  for (const section of splitSections(file)) {
    const document = parseSection(section);
    budget.spendJson(document.value, section);
    yield document;
  }
}

/** For the input of another program, which has its own limits and reports syntax errors itself. */
export function* readValidDocuments(file: ManifestFile): Generator<Document> {
  for (const section of splitSections(file)) {
    try {
      yield parseSection(section);
    } catch (error) {
      if (!(error instanceof DeployError)) throw error;
    }
  }
}

function* splitSections(file: ManifestFile): Generator<Section> {
  // In YAML, each document may begin with a byte order mark, as after joining files.
  const plain = file.text.replaceAll(/\r\n?/g, "\n").replaceAll(/^\ufeff?(?:%YAML .*)?/gm, "");
  let firstLine = 1;
  for (const text of plain.split(/^(?=---(?:\s|$))/m)) {
    yield { name: file.name, text, firstLine };
    firstLine += text.split("\n").length - 1;
  }
}

function parseSection(section: Section): Document {
  const { text, firstLine } = section;
  const invalid = (problem: string) => new Error(`the document is not valid YAML: ${problem}`);
  try {
    const json = tryParseJson(text);
    if (json !== undefined)
      return { ...section, value: json, outline: outlineJson(text, firstLine) };
    const parsed = parseYamlSyntax(text, invalid);
    const { contents } = parsed.document;
    const lineAt = (offset: number) => parsed.lines.linePos(offset).line + firstLine - 1;
    refuseSyntaxErrors(section, parsed);
    return { ...section, value: toJson(contents, invalid), outline: outlineYaml(contents, lineAt) };
  } catch (error) {
    throw error instanceof DeployError ? error : errorAt(section, firstLine, messageOf(error));
  }
}

function refuseSyntaxErrors(section: Section, parsed: ParsedYaml): void {
  const [error] = parsed.document.errors;
  const [problem] = findSyntaxProblems(section, parsed);
  if (error === undefined || problem === undefined) return;
  const line = problem.position.line + section.firstLine - 1;
  refuseMistypedSeparator(section, line);
  const isSecondJsonObject =
    error.code === "UNEXPECTED_TOKEN" && section.text[error.pos[0]] === "{";
  if (error.code === "MULTIPLE_DOCS" || isSecondJsonObject)
    throw errorAt(section, line, "another document starts here. Add a line with `---` before it.");
  throw errorAt(section, line, [problem.message, problem.hint].filter(Boolean).join("; "));
}

/** Throws if a problem in `line` comes from a mistyped `---` there, or just above it. */
export function refuseMistypedSeparator(section: Section, line: number): void {
  const suspect = section.text
    .split("\n")
    .map((text, index) => ({ text, line: section.firstLine + index }))
    .filter((row) => row.line <= line && !/^(?:---(?=[ \t]|$))?\s*(?:#|$)/.test(row.text))
    .slice(-2)
    .find((row) => separatorLookalike.test(row.text));
  if (suspect === undefined) return;
  throw errorAt(
    section,
    suspect.line,
    "this line does not separate documents. Write exactly `---`, without indentation.",
  );
}
