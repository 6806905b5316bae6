import { h2cWords } from "./ingress-keys.ts";
import type { RouteOptions } from "./ingress-spec.ts";
import type { Section } from "./section.ts";
import type { Json } from "./service-spec.ts";

/** How a field of {@link RouteOptions} stands in an entry of `x-ingress`. */
type Option<Value> = {
  readonly key: string;
  /** Undefined for what is absent, the default, or wrong; the last is reported. */
  readonly read: (entry: Section, key: string) => Value | undefined;
  /** Absent: as it is stored. */
  readonly render?: (value: Value) => Json;
};

type Field = keyof RouteOptions;

const onlyTrue = (entry: Section, key: string) => entry.boolean(key) || undefined;

const table: { readonly [F in Field]: Option<NonNullable<RouteOptions[F]>> } = {
  isSticky: { key: "sticky", read: onlyTrue },
  weight: { key: "weight", read: (entry, key) => entry.integer(key) },
  isH2c: {
    key: "app_protocol",
    read: (entry, key) =>
      (entry.choice(key, ["http", ...h2cWords]) ?? "http") !== "http" || undefined,
    render: () => "h2c",
  },
  stripsPrefix: { key: "strip_prefix", read: onlyTrue },
};

const fields = Object.keys(table) as readonly Field[];

/** Undefined when the entry sets none. */
export function readRouteOptions(entry: Section): RouteOptions | undefined {
  const set = fields
    .map((field) => [field, table[field].read(entry, table[field].key)] as const)
    .filter(([, value]) => value !== undefined);
  return set.length === 0 ? undefined : Object.fromEntries(set);
}

/** As the keys of a manifest. */
export function renderRouteOptions(options: RouteOptions = {}): Record<string, Json> {
  return Object.fromEntries(fields.flatMap((field) => rendered(field, options[field])));
}

function rendered<F extends Field>(field: F, value: RouteOptions[F]): readonly [string, Json][] {
  const { key, render } = table[field];
  return value === undefined ? [] : [[key, render === undefined ? (value as Json) : render(value)]];
}
