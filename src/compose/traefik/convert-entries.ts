// Converts Traefik routers to `x-ingress` entries.

import { type Document, isPair, isScalar, stringify, visit } from "yaml";
import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import type { Json } from "../../model/spec/service-spec.ts";
import { interpolate } from "../load/interpolate.ts";
import type { TraefikRouter } from "./traefik-routers.ts";

/** An `x-ingress` entry: its route for reports, and its value for the manifest. */
export type IngressEntry = { readonly route: string; readonly value: Json };

type Uninterpolate = (value: string) => string;

/** Converts one service's routers. TLS and plain routers for the same host and path are merged. */
export function toIngressEntries(
  routers: readonly TraefikRouter[],
  uninterpolate: Uninterpolate,
): readonly IngressEntry[] {
  const targets = routers.flatMap(({ matches, keys, port, servesPlain }) =>
    matches.map(({ host = "", path = "/" }, i) => ({
      host,
      path: path === "/" ? undefined : path,
      port,
      servesPlain,
      keys: keys[i],
    })),
  );
  return [...Map.groupBy(targets, ({ host, path = "" }) => host + path).values()].flatMap((same) =>
    same.slice(0, 1).map(({ host, path, port, keys }) => {
      const isKnown = same.every(({ servesPlain }) => servesPlain !== undefined);
      const redirects = isKnown ? !same.some(({ servesPlain }) => servesPlain) : undefined;
      const options = omitEmpty({ https_redirect: redirects, ...keys });
      const route = `${uninterpolate(host)}${path ? uninterpolate(path) : ""}${port ? `:${port}` : ""}`;
      const long = JSON.stringify({ host, path, port, ...options }, (_key, value) =>
        typeof value === "string" ? uninterpolate(value) : value,
      );
      return { route, value: Object.keys(options).length === 0 ? route : JSON.parse(long) };
    }),
  );
}

export function formatEntryLines({ value }: IngressEntry): readonly string[] {
  const text = stringify([value], {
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
export function createUninterpolator(
  document: Document,
  environment: Readonly<Record<string, string>>,
): Uninterpolate {
  const sources = new Map<string, string>();
  visit(document, (key, node, path) => {
    if (!isScalar(node)) return;
    const pair = path.at(-1);
    const label = key === "value" && isPair(pair) ? `${pair.key}=${node}` : `${node}`;
    const [, whole = ""] = /^traefik\.[^=]*=(.*)/is.exec(label) ?? [];
    for (const written of [whole, ...whole.split("`")]) {
      const value = interpolate(written, environment);
      if (value.kind === "text" && value.text !== "") sources.set(value.text, written);
    }
  });
  return (value) => sources.get(value) ?? value.split("$").join("$$");
}
