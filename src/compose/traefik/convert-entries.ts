// Converts Traefik routers to `x-ingress` entries.

import { type Document, isPair, isScalar, stringify, visit } from "yaml";
import { present } from "../../model/spec/diff/render-values.ts";
import type { Json } from "../../model/spec/service-spec.ts";
import { interpolate } from "../load/interpolate.ts";
import type { Router } from "./traefik-routers.ts";

/** An `x-ingress` entry: its route for reports, and its value for the manifest. */
export type Entry = { readonly route: string; readonly written: Json };

type Spell = (value: string) => string;

/** Converts one service's routers. TLS and plain routers for the same host and path are merged. */
export function entriesOf(routers: readonly Router[], spell: Spell): readonly Entry[] {
  const places = routers.flatMap(({ matches, keys, port, servesPlain }) =>
    matches.map(({ host = "", path = "/" }, i) => ({
      host,
      path: path === "/" ? undefined : path,
      port,
      servesPlain,
      keys: keys[i],
    })),
  );
  return [...Map.groupBy(places, ({ host, path = "" }) => host + path).values()].flatMap((same) =>
    same.slice(0, 1).map(({ host, path, port, keys }) => {
      const isKnown = same.every(({ servesPlain }) => servesPlain !== undefined);
      const redirects = isKnown ? !same.some(({ servesPlain }) => servesPlain) : undefined;
      const options = present({ https_redirect: redirects, ...keys });
      const route = `${spell(host)}${path ? spell(path) : ""}${port ? `:${port}` : ""}`;
      const long = JSON.stringify({ host, path, port, ...options }, (_key, value) =>
        typeof value === "string" ? spell(value) : value,
      );
      return { route, written: Object.keys(options).length === 0 ? route : JSON.parse(long) };
    }),
  );
}

export function entryLines({ written }: Entry): readonly string[] {
  const text = stringify([written], {
    defaultStringType: "QUOTE_DOUBLE",
    defaultKeyType: "PLAIN",
    lineWidth: 0,
  });
  return text
    .trimEnd()
    .split("\n")
    .map((line) => `  ${line}`);
}

/**
 * Creates a function that maps a value back to its source in the labels, such as `shop.${DOMAIN}`.
 */
export function speller(document: Document, environment: Readonly<Record<string, string>>): Spell {
  const spellings = new Map<string, string>();
  visit(document, (place, node, path) => {
    if (!isScalar(node)) return;
    const pair = path.at(-1);
    const label = place === "value" && isPair(pair) ? `${pair.key}=${node}` : `${node}`;
    const [, whole = ""] = /^traefik\.[^=]*=(.*)/is.exec(label) ?? [];
    for (const written of [whole, ...whole.split("`")]) {
      const value = interpolate(written, environment);
      if (value.kind === "text" && value.text !== "") spellings.set(value.text, written);
    }
  });
  return (value) => spellings.get(value) ?? value.split("$").join("$$");
}
