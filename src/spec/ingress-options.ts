import {
  readHeaders,
  readHsts,
  readPage,
  readRanges,
  readRateLimit,
  readRedirect,
  readRewrite,
  readUsers,
} from "./compile-route-rules.ts";
import { h2cWords } from "./ingress-keys.ts";
import type { RouteOptions } from "./ingress-spec.ts";
import { bytes, duration, present } from "./render-values.ts";
import type { Section } from "./section.ts";
import type { IngressRule, Json } from "./service-spec.ts";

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
const time: Omit<Option<number>, "key"> = {
  read: (entry, key) => entry.durationMs(key),
  render: duration,
};
const headers: Omit<Option<NonNullable<RouteOptions["requestHeaders"]>>, "key"> = {
  read: readHeaders,
  render: (rules) => Object.fromEntries(rules.map(({ name, value }) => [name, value])),
};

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
  rewrite: { key: "rewrite", read: readRewrite },
  redirect: {
    key: "redirect",
    read: readRedirect,
    render: ({ to, isPermanent, dropsPath }) =>
      present({ to, permanent: isPermanent, keep_path: dropsPath && false }),
  },
  requestHeaders: { key: "request_headers", ...headers },
  responseHeaders: { key: "response_headers", ...headers },
  maxBodyBytes: { key: "max_body", read: (entry, key) => entry.bytes(key), render: bytes },
  timeoutMs: { key: "timeout", ...time },
  idleTimeoutMs: { key: "idle_timeout", ...time },
  rateLimit: {
    key: "rate_limit",
    read: readRateLimit,
    render: ({ requests, perMs, burst }) => ({ requests, per: duration(perMs), burst }),
  },
  users: {
    key: "basic_auth",
    read: readUsers,
    render: (users) => users.map(({ name, hash }) => `${name}:${hash}`),
  },
  compresses: { key: "compress", read: onlyTrue },
  isInMaintenance: { key: "maintenance", read: onlyTrue },
  maintenancePage: { key: "maintenance_page", read: readPage },
  hsts: {
    key: "hsts",
    read: readHsts,
    render: ({ maxAgeMs, includesSubdomains, isPreloaded }) =>
      present({
        max_age: duration(maxAgeMs),
        include_subdomains: includesSubdomains,
        preload: isPreloaded,
      }),
  },
  trustedProxies: { key: "trusted_proxies", read: readRanges },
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

/** The container is not asked at the port of a redirect, nor by its name. */
export function reachesReplicas({ options }: IngressRule): boolean {
  return options?.redirect === undefined;
}
