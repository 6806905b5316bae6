// Parses the `labelSelector` and `fieldSelector` of a query.

import { type LabelSelector, matchesSelector } from "../../../model/spec/pods/label-selector.ts";
import { isName } from "../names.ts";
import type { KubeObject } from "../object.ts";
import type { Resource } from "../resource.ts";
import { StatusError } from "../status.ts";

type Requirement = LabelSelector[number];

const maxSelectorLength = 4_096;

const operators: Readonly<Record<string, Requirement["operator"]>> = {
  "=": "In",
  "==": "In",
  in: "In",
  "!=": "NotIn",
  notin: "NotIn",
  ">": "Gt",
  "<": "Lt",
};

export function parseSelectors(
  resource: Resource,
  query: URLSearchParams,
): (object: KubeObject) => boolean {
  // Commas separate terms, except inside parentheses or after a backslash.
  const labels = splitTerms(query, "labelSelector", /,(?![^(]*\))/).map(parseLabelTerm);
  const fields = splitTerms(query, "fieldSelector", /(?<!\\),/)
    .filter((term) => term !== "")
    .map((term) => parseFieldTerm(resource, term));
  return (object) =>
    matchesSelector(labels, object.metadata?.labels ?? {}) && fields.every((test) => test(object));
}

function splitTerms(query: URLSearchParams, name: string, separator: RegExp): readonly string[] {
  const text = query.get(name)?.trim() ?? "";
  if (text.length > maxSelectorLength)
    throw new StatusError("BadRequest", `${name} is longer than ${maxSelectorLength} characters.`);
  return text === "" ? [] : text.split(separator).map((term) => term.trim());
}

function parseLabelTerm(term: string): Requirement {
  const match =
    /^([\w./-]+)\s*(==?|!=|<|>)(.*)$/s.exec(term) ??
    /^([\w./-]+)\s+(in|notin)\s*\((.*)\)$/s.exec(term);
  const [, key = term.replace(/^!\s*/, ""), symbol = "", list] = match ?? [];
  const operator = operators[symbol] ?? (term.startsWith("!") ? "DoesNotExist" : "Exists");
  const values = list?.split(",").map((value) => value.trim()) ?? [];
  const isValue = (value: string) =>
    /[<>]/.test(symbol) ? /^\d+$/.test(value) : isName("labelValue", value);
  if (isName("labelKey", key) && values.every(isValue)) return { key, operator, values };
  throw new StatusError(
    "BadRequest",
    `Invalid label selector "${term}". Write KEY=VALUE, KEY!=VALUE, KEY in (A,B), KEY notin (A,B), KEY or !KEY.`,
  );
}

function parseFieldTerm(
  { selectableFields = [], fieldPaths = {}, plural }: Resource,
  term: string,
) {
  const known = ["metadata.name", "metadata.namespace", ...selectableFields];
  const [, path = "", symbol, escaped = ""] = /^([\w.]+)(==?|!=)(.*)$/s.exec(term) ?? [];
  if (!known.includes(path))
    throw new StatusError(
      "BadRequest",
      `Invalid field selector "${term}" for ${plural}. Write FIELD=VALUE or FIELD!=VALUE with one of: ${known.join(", ")}.`,
    );
  const keys = (fieldPaths[path] ?? path).split(".");
  const wanted = escaped.replaceAll(/\\(.)/g, "$1");
  return (object: KubeObject) => {
    const value = keys.reduce<unknown>((parent, key) => Object(parent)[key], object);
    // An absent field has the zero value of its type.
    const isEqual =
      value === undefined ? ["", "false", "0"].includes(wanted) : `${value}` === wanted;
    return isEqual !== (symbol === "!=");
  };
}
