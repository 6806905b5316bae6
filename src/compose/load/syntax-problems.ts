import { type Document, type LineCounter, visit, type YAMLError } from "yaml";
import type { ManifestProblem } from "../../model/spec/service-spec.ts";
import { keyTable } from "../schema/key-table.ts";
import { redactLineValue } from "../schema/tree.ts";
import { type ManifestFile, positionAt } from "./tree-builder.ts";
import { findUnicodeSpace } from "./unicode-space.ts";

type SyntaxProblem = { readonly offset: number; readonly message: string; readonly hint?: string };

/** Converts the YAML parser's errors to readable problems. Empty if the file is valid. */
export function findSyntaxProblems(
  file: ManifestFile,
  { document, lines }: { readonly document: Document.Parsed; readonly lines: LineCounter },
): readonly ManifestProblem[] {
  const { errors, warnings } = document;
  // One mistake causes many errors, and only the first is useful.
  const [main] = errors;
  const shown = main === undefined ? warnings.filter(isUnknownTag) : [main];
  const end = file.text.trimEnd().length;
  return shown.map((error) => {
    const { offset, ...rest } = explain(error, file.text, document);
    return { position: positionAt(file, lines, Math.min(offset, end)), ...rest };
  });
}

/**
 * The parser does not know the Compose tags, which the tree builder handles. Some tools also write
 * the tag of `<<` explicitly.
 */
function isUnknownTag({ message }: YAMLError): boolean {
  return !/^Unresolved tag: (?:!(?:reset|override)|tag:yaml\.org,2002:merge)$/.test(message);
}

/** Explains the most common mistakes. Other errors keep the parser's message. */
function explain(
  { code, message, pos }: YAMLError,
  text: string,
  document: Document.Parsed,
): SyntaxProblem {
  const [offset] = pos;
  const line = lineAt(text, offset);
  const invisible = findUnicodeSpace(line);
  if (invisible !== undefined) return { offset, ...invisible };
  if (line.startsWith("```")) {
    const hint = "remove the opening and closing fence";
    return { offset, message: "a Markdown code fence is not valid YAML", hint };
  }
  switch (code) {
    case "TAB_AS_INDENT":
      return { offset, message: "YAML cannot be indented with tabs", hint: "use spaces" };
    case "MULTIPLE_DOCS": {
      const hint = "split it into several files";
      return { offset, message: "the file contains several YAML documents", hint };
    }
    case "TAG_RESOLVE_FAILED": {
      // Any other tag may really be an unquoted secret, so do not quote it.
      const tag = /^Unresolved tag: tag:yaml\.org,2002:(\w+)$/.exec(message)?.[1];
      if (tag !== undefined)
        return { offset, message: `the tag \`!!${tag}\` is not supported`, hint: "remove it" };
      const hint = "quote a value that starts with `!`";
      return { offset, message: "this tag is not supported", hint };
    }
    case "BLOCK_AS_IMPLICIT_KEY": {
      if (line.startsWith(" ")) return explainIndentation(text, offset);
      // A line that is indented too far is reported at the value before it.
      if (!/:\s/.test(line)) return explainIndentation(text, offset + line.length);
      const hint = "put it in single quotes, and double any single quote inside it";
      return { offset, message: "a value that contains `: ` needs quotes", hint };
    }
    case "MULTILINE_IMPLICIT_KEY":
      return { offset, ...explainMissingColon(line) };
    default:
      return explainMessage(message, { offset, line, text, document });
  }
}

/** Explains the errors that differ only in the parser's message. */
function explainMessage(
  message: string,
  at: {
    readonly offset: number;
    readonly line: string;
    readonly text: string;
    readonly document: Document.Parsed;
  },
): SyntaxProblem {
  const { offset, line, text, document } = at;
  if (message.endsWith("start at the same column")) return explainIndentation(text, offset);
  if (message.startsWith("Implicit map keys")) return { offset, ...explainMissingColon(line) };
  if (message.startsWith("Missing closing")) {
    const opening = findOpeningQuote(document, offset);
    const [, next = ""] = /^\s*(.*)/.exec(text.slice(offset)) ?? [];
    const continues = next.includes(text.charAt(opening)) && !/^[^\s:]+:\s/.test(next);
    const hint = continues
      ? "indent its continuation line further than its key"
      : "end the value with the same quote";
    return { offset: opening, message: "the quote is not closed", hint };
  }
  // After a colon, the parser's message quotes the input.
  return {
    offset,
    message: `this is not valid YAML: ${message.replace(/:.*/s, "")}`,
    hint: "check the brackets, quotes and indentation here",
  };
}

/** The rest of a line, without its comment. */
function lineAt(text: string, offset: number): string {
  return /.*?(?=(?<!\s)\s+#|$)/m.exec(text.slice(offset))?.[0] ?? "";
}

/** Reports the indentation of the first content after `start`. */
function explainIndentation(text: string, start: number): SyntaxProblem {
  const offset = start + (/^(?:\s|#.*)*/.exec(text.slice(start))?.[0].length ?? 0);
  const message = `\`${redactLineValue(lineAt(text, offset))}\` is not indented like the lines before it`;
  return { offset, message, hint: "indent sibling entries equally" };
}

/** Reports `image:web`, or a bare `ports`, where a key and value are expected. */
function explainMissingColon(line: string): Omit<SyntaxProblem, "offset"> {
  const isKey = Object.values(keyTable).some((schemas) => Object.hasOwn(schemas, line));
  const message = `\`${isKey ? line : redactLineValue(line)}\` is not a key-value pair`;
  if (/^[^\s:]+:\S/.test(line)) return { message, hint: "add a space after the colon" };
  return { message, hint: isKey ? `write \`${line}:\`` : "write `key: value`" };
}

/** The parser reports an unclosed quote at the end of the value, but its start is more useful. */
function findOpeningQuote(document: Document.Parsed, end: number): number {
  let opening = end;
  visit(document, {
    Scalar: (_key, { range }) => {
      if (range?.[1] === end) opening = range[0];
    },
  });
  return opening;
}
