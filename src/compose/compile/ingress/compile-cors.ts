// Reads the `cors` option of an `x-ingress` entry.

import { headerNamePattern, isCorsOrigin } from "../../../model/spec/network/ingress-patterns.ts";
import type { Cors } from "../../../model/spec/network/ingress-spec.ts";
import { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { splitList } from "./compile-middleware.ts";

/** What browsers assume without the header. */
const defaultMaxAgeMs = 5_000;
const originHint = "write `https://shop.example`, `https://*.shop.example` or `*`";

export function readCors(entry: Section, key: string): Cors | undefined {
  const value = entry.short(key);
  if (value === undefined) return undefined;
  const long = value instanceof Section ? value : undefined;
  const origins = readItems(entry, value instanceof Section ? value.texts("origins") : [value], {
    isValid: isCorsOrigin,
    what: "a CORS origin",
    hint: originHint,
  });
  if (origins.length === 0)
    entry.diagnostics.problem(entry.positionOf(key), `\`${key}\` has no origins`, originHint);
  const readNames = (name: string) =>
    readItems(entry, long?.texts(name) ?? [], {
      isValid: (text) => headerNamePattern.test(text),
      what: `valid in \`${key}.${name}\``,
      hint: "write names, separated by commas",
    }).join(", ");
  const exposedHeaders = readNames("expose_headers");
  return {
    ...(!origins.includes("*") && { origins }),
    methods: readNames("methods"),
    headers: readNames("headers"),
    ...(exposedHeaders && { exposedHeaders }),
    ...(long?.boolean("credentials") && { allowsCredentials: true }),
    maxAgeMs: long?.durationMs("max_age") ?? defaultMaxAgeMs,
  };
}

type Syntax = {
  readonly isValid: (text: string) => boolean;
  readonly what: string;
  readonly hint: string;
};

function readItems(
  { diagnostics }: Section,
  lists: ReturnType<Section["texts"]>,
  { isValid, what, hint }: Syntax,
): string[] {
  return lists.flatMap(({ text, position }) => {
    const items = splitList(text).filter(Boolean);
    for (const item of items.filter((each) => !isValid(each)))
      diagnostics.problem(position, `\`${excerpt(item)}\` is not ${what}`, hint);
    return items;
  });
}
