// Translates Traefik middlewares to `x-ingress` options.

import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { isAddressRange } from "../../model/spec/network/address-ranges.ts";
import { intersectRanges } from "../../model/spec/network/allow-list.ts";
import { isSignInUrl, parseAuthUrl } from "../../model/spec/network/auth-url.ts";
import {
  detectHashKind,
  framingHeaderPattern,
  headerValuePattern,
  isCorsOrigin,
} from "../../model/spec/network/ingress-patterns.ts";
import { readBoolean } from "../../model/spec/scalars.ts";
import type { Json } from "../../model/spec/service-spec.ts";
import { splitList, splitUsers } from "../compile/ingress/compile-middleware.ts";
import { labelsUnder, listAt, localName, namesIn, type TraefikLabels } from "./traefik-labels.ts";

/** The options of an `x-ingress` entry. */
export type IngressKeys = Readonly<Record<string, Json>>;

type Middleware = {
  readonly name: string;
  readonly kind: string | undefined;
  readonly settings: TraefikLabels;
  /** The entry point that applies it to all its routers. */
  readonly entryPoint?: string;
};
type RouteTarget = { readonly host: string; readonly path: string; readonly hasTls: boolean };

type Translator = {
  /** The settings that `keys` translates. */
  readonly reads: RegExp;
  /** Settings that neither block nor change a request. Any other setting prevents conversion. */
  readonly ignores?: RegExp;
  /** Returns undefined if there is no equivalent. */
  readonly keys: (settings: TraefikLabels, target: RouteTarget) => IngressKeys | undefined;
};

/** `headers` settings that map to one response header, with the fixed value of boolean ones. */
const namedHeaders: Readonly<Record<string, readonly [name: string, value?: string]>> = {
  framedeny: ["X-Frame-Options", "DENY"],
  customframeoptionsvalue: ["X-Frame-Options"],
  contenttypenosniff: ["X-Content-Type-Options", "nosniff"],
  browserxssfilter: ["X-XSS-Protection", "1; mode=block"],
  contentsecuritypolicy: ["Content-Security-Policy"],
  referrerpolicy: ["Referrer-Policy"],
  permissionspolicy: ["Permissions-Policy"],
  featurepolicy: ["Feature-Policy"],
  contentsecuritypolicyreportonly: ["Content-Security-Policy-Report-Only"],
  custombrowserxssvalue: ["X-XSS-Protection"],
};

/** `ipStrategy` is not read: it takes the address from a header, whoever has sent that. */
const allowList: Translator = {
  reads: /^sourcerange(?:\[\d+\])?$/,
  ignores: /^rejectstatuscode$/,
  keys: allowKeys,
};

const translators = new Map(
  Object.entries<Translator>({
    redirectscheme: {
      reads: /^(?:scheme|port|permanent)$/,
      keys: (settings) => (settings.get("scheme") === "https" ? {} : undefined),
    },
    redirectregex: { reads: /^(?:regex|replacement|permanent)$/, keys: redirectKeys },
    stripprefix: { reads: /^(?:prefixes|forceslash)/, keys: stripKeys },
    addprefix: {
      reads: /^prefix$/,
      keys: (settings, { path }) => ({ rewrite: `${settings.get("prefix")}${path}` }),
    },
    headers: {
      reads: new RegExp(
        `^(?:custom\\w+headers\\..+|sts\\w+|accesscontrol.+|addvaryheader|ssl(?:temporary)?redirect|${Object.keys(namedHeaders).join("|")})$`,
      ),
      ignores: /^(?!allowedhosts)/,
      keys: headerKeys,
    },
    basicauth: { reads: /^(?:users(?!file)|removeheader)/, ignores: /^realm$/, keys: userKeys },
    ipallowlist: allowList,
    ipwhitelist: allowList,
    forwardauth: {
      reads:
        /^(?:address|authsigninurl|trustforwardheader|preservelocationheader|authresponseheaders|addauthcookiestoresponse)(?:\[\d+\])?$/,
      ignores: /^(?:headerfield|maxresponsebodysize)$/,
      keys: forwardAuthKeys,
    },
    compress: { reads: /^$/, ignores: /./, keys: () => ({ compress: true }) },
    retry: { reads: /^$/, ignores: /./, keys: () => ({}) },
    ratelimit: { reads: /^(?:average|period|burst)$/, keys: rateKeys },
    buffering: {
      reads: /^maxrequestbodybytes$/,
      ignores: /./,
      keys: (settings) =>
        omitEmpty({ max_body: Number(settings.get("maxrequestbodybytes")) || undefined }),
    },
  }),
);

const maxChainDepth = 3;

/** Resolves the middlewares of a router or chain, and flattens chains. `file` has all labels. */
export function resolveMiddlewares(
  owner: TraefikLabels,
  file: TraefikLabels,
  depth = 0,
  visited = new Set<string>(),
): readonly Middleware[] {
  return listAt(owner, "middlewares").flatMap((name) => {
    // A repeated name adds nothing, and nested chains would multiply it.
    const visit = `${depth} ${localName(name)}`;
    if (visited.has(visit)) return [];
    visited.add(visit);
    const labels = labelsUnder(file, `http.middlewares.${localName(name)}`);
    const kind = namesIn(labels).join(", ") || undefined;
    const settings = labelsUnder(labels, kind ?? "");
    const isChain =
      kind === "chain" && listAt(settings, "middlewares").length > 0 && depth < maxChainDepth;
    return isChain
      ? resolveMiddlewares(settings, file, depth + 1, visited)
      : { name, kind, settings };
  });
}

/** Returns the equivalent options for one host and path, or the first middleware that has none. */
export function translateMiddlewares(
  middlewares: readonly Middleware[],
  target: RouteTarget,
): { readonly keys: IngressKeys; readonly blocker?: string } {
  let keys: IngressKeys = {};
  for (const { name, kind = "not in this file", settings, entryPoint } of middlewares) {
    const origin = entryPoint ? `, set for the whole entry point \`${entryPoint}\`,` : "";
    const known = translators.get(kind);
    const isRead = settings
      .keys()
      .every((key) => known?.reads.test(key) || known?.ignores?.test(key));
    const own = isRead ? known?.keys(settings, target) : undefined;
    const both = own && mergeKeys(keys, own);
    if (both === undefined)
      return {
        keys,
        blocker: `its middleware \`${name}\` (${kind})${origin} may block or change requests`,
      };
    keys = both;
  }
  return { keys };
}

export function listDroppedSettings({ name, kind = "", settings }: Middleware): readonly string[] {
  const lost = [...settings.keys()].filter((key) => !translators.get(kind)?.reads.test(key));
  return lost.map((key) => `\`${key}\` of the middleware \`${name}\``);
}

/** Requests pass through middlewares in order, and responses in reverse order. */
function mergeKeys(first: IngressKeys, second: IngressKeys): IngressKeys | undefined {
  if ("forward_auth" in second && changesAuthRequest(first)) return undefined;
  const allow = mergeAllowLists(first["allow"], second["allow"]);
  if (Array.isArray(allow) && allow.length === 0) return undefined;
  const isMerged = (key: string) => key === "allow" || key === "cors" || key.endsWith("_headers");
  const names = [first, second].flatMap(Object.keys).filter((key) => !isMerged(key));
  const features = names.map((key) => key.replace(/^(?:strip_prefix|redirect)$/, "rewrite"));
  if (new Set(features).size < features.length) return undefined;
  const merged = (key: string, ...all: IngressKeys[]) => ({
    [key]: Object.assign({}, ...all.map((keys) => keys[key])),
  });
  return omitEmpty({
    ...first,
    ...second,
    allow,
    cors: first["cors"] ?? second["cors"],
    ...merged("request_headers", first, second),
    ...merged("response_headers", second, first),
  });
}

function mergeAllowLists(first: Json | undefined, second: Json | undefined): Json | undefined {
  if (!Array.isArray(first) || !Array.isArray(second)) return first ?? second;
  return intersectRanges(splitList(first.join()), splitList(second.join()));
}

/** Traefik's authenticator sees what earlier middlewares changed. Skein's sees the original request. */
function changesAuthRequest(earlier: IngressKeys): boolean {
  if ("strip_prefix" in earlier || "rewrite" in earlier) return true;
  return Object.keys(earlier["request_headers"] ?? {}).some((name) => name !== "X-Forwarded-Proto");
}

/** Does not split lists, since a whole list may come from one variable. */
function allowKeys(settings: TraefikLabels): IngressKeys | undefined {
  const allow = [...settings].flatMap(([key, list]) => (key.startsWith("sourcerange") ? list : []));
  const isValid = allow.length > 0 && allow.flatMap(splitList).every(isAddressRange);
  return isValid ? { allow } : undefined;
}

function forwardAuthKeys(settings: TraefikLabels): IngressKeys | undefined {
  const url = settings.get("address") ?? "";
  const headers = listAt(settings, "authresponseheaders").filter(Boolean);
  const signIn = settings.get("authsigninurl") || undefined;
  // Traefik expands no variables in this URL.
  if (signIn !== undefined && (signIn.includes("$") || !isSignInUrl(signIn))) return undefined;
  return parseAuthUrl(url) && { forward_auth: omitEmpty({ url, headers, sign_in: signIn }) };
}

function stripKeys(settings: TraefikLabels, { path }: RouteTarget): IngressKeys | undefined {
  const prefix = listAt(settings, "prefixes").find(
    (each) => each.startsWith(path) || path.startsWith(each),
  );
  if (prefix === undefined) return {};
  return [prefix, `${prefix}/`].includes(path) ? { strip_prefix: true } : undefined;
}

/** Supports patterns that match only the host and keep the rest, such as removing `www.`. */
function redirectKeys(
  settings: TraefikLabels,
  { host, path, hasTls }: RouteTarget,
): IngressKeys | undefined {
  const pattern = settings.get("regex")?.replaceAll("\\/", "/") ?? "";
  const shape =
    /^\^?http(?:s\??)?:\/\/(?:\((?:\?:)?www\\?\.\)\?)?(?:[\w.-]|\\\.)*\/?\(\.[*+]\)\$?$/;
  if (!shape.test(pattern)) return undefined;
  const rest = "/\0";
  const requestUrl = `${hasTls ? "https" : "http"}://${host}${rest}`;
  const redirectUrl = requestUrl.replace(
    new RegExp(pattern),
    (settings.get("replacement") ?? "").replace(/\$\{(\d)\}/g, "$$0$1"),
  );
  if (redirectUrl === requestUrl) return {};
  const to = redirectUrl.endsWith(rest) ? redirectUrl.slice(0, -rest.length) + path : redirectUrl;
  if (/[\0$?#]/.test(to) || (URL.parse(to)?.hostname ?? host) === host) return undefined;
  return {
    redirect: omitEmpty({
      to,
      permanent: isOn(settings, "permanent"),
      keep_path: to === redirectUrl ? false : undefined,
    }),
  };
}

function headerKeys(settings: TraefikLabels): IngressKeys | undefined {
  const custom = (key: string) =>
    [...labelsUnder(settings, key)].map(
      ([name, value]) => [name.replace(/\b[a-z]/g, (first) => first.toUpperCase()), value] as const,
    );
  const named = Object.entries(namedHeaders).flatMap(([key, [name, fixed]]) => {
    const value = fixed === undefined ? settings.get(key) : isOn(settings, key) && fixed;
    return value ? [[name, value] as const] : [];
  });
  const [request, response] = [
    custom("customrequestheaders"),
    [...named, ...custom("customresponseheaders")],
  ];
  if (
    [...request, ...response].some(
      ([name, value]) => framingHeaderPattern.test(name) || !headerValuePattern.test(value),
    )
  )
    return undefined;
  const seconds = Number(settings.get("stsseconds"));
  const hsts = omitEmpty({
    max_age: `${seconds}s`,
    include_subdomains: isOn(settings, "stsincludesubdomains"),
    preload: isOn(settings, "stspreload"),
  });
  return {
    request_headers: Object.fromEntries(request),
    response_headers: Object.fromEntries(response),
    ...(seconds > 0 && { hsts }),
    ...corsKeys(settings),
  };
}

/** A regular expression is passed on as an origin, so that the deploy is refused and names it. */
function corsKeys(settings: TraefikLabels): IngressKeys {
  const lists = (name: string) =>
    [...settings].flatMap(([key, list]) =>
      key.replace(/\[\d+\]$/, "") === `accesscontrol${name}` && list ? list : [],
    );
  // An entry that is no origin matches nothing. A valid list stays whole, as it may be a variable.
  const listed = [...lists("alloworigin"), ...lists("alloworiginlist")].flatMap((list) =>
    splitList(list).every(isCorsOrigin) ? list : splitList(list).filter(isCorsOrigin),
  );
  const origins = [...listed, ...lists("alloworiginlistregex")];
  if (origins.length === 0) return {};
  const seconds = Number(settings.get("accesscontrolmaxage"));
  const cors = omitEmpty({
    origins,
    methods: lists("allowmethods"),
    headers: lists("allowheaders"),
    expose_headers: lists("exposeheaders"),
    credentials: isOn(settings, "accesscontrolallowcredentials"),
    max_age: seconds > 0 ? `${seconds}s` : undefined,
  });
  return { cors };
}

/** Does not split lists, since a whole list may come from one variable. */
function userKeys(settings: TraefikLabels): IngressKeys | undefined {
  const lists = [...settings].flatMap(([key, value]) => (key.startsWith("users") ? value : []));
  const hashes = lists.flatMap(splitUsers).map((user) => /^[^:]+:(.*)/.exec(user)?.[1] ?? "");
  if (hashes.length === 0 || !hashes.every(detectHashKind)) return undefined;
  const removed = isOn(settings, "removeheader") && Object.fromEntries([["Authorization", ""]]);
  return omitEmpty({ basic_auth: lists, request_headers: removed });
}

function rateKeys(settings: TraefikLabels): IngressKeys | undefined {
  const requests = Number(settings.get("average") ?? 0);
  if (requests === 0) return {};
  const per = (settings.get("period") ?? "1").replace(/\d$/, "$&s");
  return { rate_limit: { requests, per, burst: Number(settings.get("burst")) || 1 } };
}

function isOn(settings: TraefikLabels, key: string): true | undefined {
  return readBoolean(settings.get(key) ?? "") || undefined;
}
