// YAML as Kubernetes reads it: version 1.1, so `0644` is octal and `yes` is true, but without dates
// and base-60 numbers.

import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  parseDocument,
  type Tags,
} from "yaml";
import { findLimitViolation } from "../../../compose/load/yaml-limits.ts";
import { ExpansionBudget } from "../../../lib/expansion-budget.ts";
import { StatusError } from "../status.ts";
import { checkKey, isObject, type JsonObject, parseJson, SizeBudget } from "./json.ts";

export type ParsedYaml = { readonly document: Document.Parsed; readonly lines: LineCounter };

type CreateError = (problem: string) => Error;

/** About 15,000 keys. The parser is slow, and a node sends no heartbeat while it runs. */
const maxBodyTokens = 100_000;

/** Parses the body of a request. Of a repeated key, the last value counts. */
export function parseYaml(text: string): unknown {
  const invalid = (problem: string) =>
    new StatusError("BadRequest", `the body is not valid YAML: ${problem}`);
  const json = tryParseJson(text);
  if (json !== undefined) return json;
  checkTokenCount(text);
  const { document, lines } = parseYamlSyntax(text, invalid);
  const [error] = document.errors;
  if (error) {
    const problem = error.code.toLowerCase().replaceAll("_", " ");
    throw invalid(`${problem} in line ${lines.linePos(error.pos[0]).line}`);
  }
  return toJson(document.contents, invalid);
}

function checkTokenCount(text: string): void {
  const message = `the body is too large for YAML, with more than ${maxBodyTokens} tokens: send it as JSON`;
  const budget = new ExpansionBudget(
    { values: maxBodyTokens },
    () => new StatusError("BadRequest", message),
  );
  for (const _token of new Lexer().lex(text)) budget.spend({ values: 1 });
}

/** Clients label JSON as YAML, and the JSON parser is a hundred times faster. */
export function tryParseJson(text: string): unknown {
  try {
    return text.startsWith("{") ? parseJson(text) : undefined;
  } catch (error) {
    if (error instanceof StatusError && error.reason === "BadRequest") return undefined;
    throw error;
  }
}

/** Leaves syntax errors in `document.errors`. */
export function parseYamlSyntax(text: string, invalid: CreateError): ParsedYaml {
  if (findLimitViolation({ name: "", text })) throw invalid("it is too large or nested too deeply");
  const lines = new LineCounter();
  const document = parseDocument(text, {
    version: "1.1",
    customTags: keepJsonTags,
    lineCounter: lines,
    prettyErrors: false,
    // The parser's check takes quadratic time.
    uniqueKeys: false,
    logLevel: "error",
  });
  return { document, lines };
}

function keepJsonTags(tags: Tags): Tags {
  return tags.filter(
    (tag) =>
      typeof tag !== "string" &&
      tag.format !== "TIME" &&
      /:(map|seq|str|null|bool|int|float|merge)$/.test(tag.tag),
  );
}

/** Expands aliases and `<<` keys in linear time. */
export function toJson(root: unknown, invalid: CreateError): unknown {
  const anchors = new Map<string, unknown>();
  const expansions = new SizeBudget();

  function convert(node: unknown): unknown {
    if (isAlias(node)) {
      if (!anchors.has(node.source)) throw invalid("an alias has no anchor before it");
      expansions.charge(anchors.get(node.source));
      return anchors.get(node.source);
    }
    let value: unknown;
    if (isSeq(node)) value = node.items.map(convert);
    else if (isMap(node)) value = convertMap(node.items);
    // The parser takes "." and "e3" for numbers.
    else if (isScalar(node)) value = Number.isNaN(node.value) ? node.source : node.value;
    else return null;
    if (node.anchor) anchors.set(node.anchor, value);
    return value;
  }

  function convertMap(pairs: readonly { key: unknown; value: unknown }[]): JsonObject {
    const map: JsonObject = {};
    for (const pair of pairs) {
      const [key, value] = [convert(pair.key), convert(pair.value)];
      if (typeof key === "object") throw invalid("a key is not a string");
      if (typeof key !== "symbol") map[checkKey(`${key}`)] = value;
      else {
        for (const merged of [value].flat().reverse()) {
          if (!isObject(merged)) throw invalid('"<<" takes only mappings');
          Object.assign(map, merged);
        }
      }
    }
    return map;
  }

  const json = convert(root);
  new SizeBudget().charge(json);
  return json;
}
