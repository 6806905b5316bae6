import { bytesLiteral, durationLiteral } from "../../../lib/units.ts";
import type { RouteOptions } from "../network/ingress-spec.ts";
import type { FileSpec, IngressRule, Json, ServiceSpec } from "../service-spec.ts";
import { omitEmpty } from "./omit-defaults.ts";

/** Renders all manifest keys that affect the requests of one ingress rule. */
export function renderRouteKeys(
  spec: ServiceSpec,
  { https, options }: IngressRule,
): Record<string, Json> {
  return omitEmpty({
    ...renderHttps(https),
    ...renderRouteOptions(options),
    "x-balance": renderBalance(spec),
  });
}

export function renderHttps(
  https: IngressRule["https"],
  secrets: readonly FileSpec[] = [],
): Record<string, Json> {
  const keyOf = (name?: string) => secrets.find((each) => each.name === name)?.key ?? name;
  const { mode, redirects, certificate, key } = https ?? {};
  return {
    ...omitEmpty({ tls: mode, certificate: keyOf(certificate), key: keyOf(key) }),
    ...(redirects !== undefined && { https_redirect: redirects }),
  };
}

export function renderBalance({ balance = {} }: ServiceSpec): Readonly<Record<string, Json>> {
  return omitEmpty({
    strategy: balance.strategy,
    locality: balance.locality,
    prefer_local: balance.preferLocal,
    slow_start:
      balance.slowStartMs === undefined ? undefined : durationLiteral(balance.slowStartMs),
    max_fails: balance.maxFails,
    retry_budget: balance.retryBudget,
    per_request: balance.isPerRequest,
  });
}

/** Maps a field of {@link RouteOptions} to its key in an `x-ingress` entry. */
type Option<Value> = {
  readonly key: string;
  /** Absent if the stored value is used unchanged. */
  readonly render?: (value: Value) => Json;
};

type Field = keyof RouteOptions;

const time: Omit<Option<number>, "key"> = {
  render: durationLiteral,
};

const headers: Omit<Option<NonNullable<RouteOptions["requestHeaders"]>>, "key"> = {
  render: (rules) => Object.fromEntries(rules.map(({ name, value }) => [name, value])),
};

export const routeOptionTable: { readonly [F in Field]: Option<NonNullable<RouteOptions[F]>> } = {
  isSticky: { key: "sticky" },
  weight: { key: "weight" },
  isH2c: {
    key: "app_protocol",
    render: () => "h2c",
  },
  stripsPrefix: { key: "strip_prefix" },
  rewrite: { key: "rewrite" },
  redirect: {
    key: "redirect",
    render: ({ to, isPermanent, dropsPath }) =>
      omitEmpty({ to, permanent: isPermanent, keep_path: dropsPath && false }),
  },
  requestHeaders: { key: "request_headers", ...headers },
  responseHeaders: { key: "response_headers", ...headers },
  maxBodyBytes: { key: "max_body", render: bytesLiteral },
  timeoutMs: { key: "timeout", ...time },
  idleTimeoutMs: { key: "idle_timeout", ...time },
  rateLimit: {
    key: "rate_limit",
    render: ({ requests, perMs, burst }) => ({ requests, per: durationLiteral(perMs), burst }),
  },
  users: {
    key: "basic_auth",
    render: (users) => users.map(({ name, hash }) => `${name}:${hash}`),
  },
  allow: { key: "allow" },
  forwardAuth: {
    key: "forward_auth",
    render: ({ url, headers, signIn }) => omitEmpty({ url, headers, sign_in: signIn }),
  },
  compresses: { key: "compress" },
  isInMaintenance: { key: "maintenance" },
  maintenancePage: { key: "maintenance_page" },
  hsts: {
    key: "hsts",
    render: ({ maxAgeMs, includesSubdomains, isPreloaded }) =>
      omitEmpty({
        max_age: durationLiteral(maxAgeMs),
        include_subdomains: includesSubdomains,
        preload: isPreloaded,
      }),
  },
  cors: {
    key: "cors",
    render: ({ origins = ["*"], methods, headers, exposedHeaders, allowsCredentials, maxAgeMs }) =>
      omitEmpty({
        origins,
        methods: methods || undefined,
        headers: headers || undefined,
        expose_headers: exposedHeaders,
        credentials: allowsCredentials,
        max_age: durationLiteral(maxAgeMs),
      }),
  },
  trustedProxies: { key: "trusted_proxies" },
  logsAccess: { key: "access_log" },
};

export const routeOptionFields = Object.keys(routeOptionTable) as readonly Field[];

/** Renders route options as manifest keys. */
export function renderRouteOptions(options: RouteOptions = {}): Record<string, Json> {
  return Object.fromEntries(
    routeOptionFields.flatMap((field) => renderOption(field, options[field])),
  );
}

function renderOption<F extends Field>(
  field: F,
  value: RouteOptions[F],
): readonly [string, Json][] {
  const { key, render } = routeOptionTable[field];
  return value === undefined ? [] : [[key, render === undefined ? (value as Json) : render(value)]];
}
