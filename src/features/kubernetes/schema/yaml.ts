// YAML as Kubernetes reads it: version 1.1, so `0644` is octal and `yes` is true, but without dates
// and base-60 numbers.

import { isAlias, isMap, isScalar, isSeq, LineCounter, parseDocument, type Tags } from "yaml";
import { findLimitViolation } from "../../../compose/load/yaml-limits.ts";
import { StatusError } from "../status.ts";
import { checkKey, isObject, type JsonObject, parseJson, SizeBudget } from "./json.ts";

/** The options place the text for error messages. */
export function parseYaml(text: string, { subject = "the body", firstLine = 1 } = {}): unknown {
  const invalid = (problem: string) =>
    new StatusError("BadRequest", `${subject} is not valid YAML: ${problem}`);
  try {
    // Clients label JSON as YAML, and the JSON parser is a hundred times faster.
    if (text.startsWith("{")) return parseJson(text);
  } catch (error) {
    if (error instanceof StatusError && error.reason !== "BadRequest") throw error;
  }
  if (findLimitViolation({ name: "", text })) throw invalid("it is too large or nested too deeply");
  const lineCounter = new LineCounter();
  const { contents, errors } = parseDocument(text, {
    version: "1.1",
    customTags: keepJsonTags,
    lineCounter,
    prettyErrors: false,
    // The parser's check takes quadratic time.
    uniqueKeys: false,
    logLevel: "error",
  });
  const [error] = errors;
  if (error) {
    const problem = error.code.toLowerCase().replaceAll("_", " ");
    throw invalid(`${problem} in line ${lineCounter.linePos(error.pos[0]).line + firstLine - 1}`);
  }
  const value = toJson(contents, invalid);
  new SizeBudget().charge(value);
  return value;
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
function toJson(root: unknown, invalid: (problem: string) => Error): unknown {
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

  return convert(root);
}
