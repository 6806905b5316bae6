// Translates the annotations of ingress controllers to the proxy's options.

import { parseBytes } from "../../../lib/units.ts";
import type { ProxyOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { Findings } from "../findings.ts";
import type { KubeObject, ObjectMeta } from "../object.ts";
import { type AccessSettings, takeAccessSettings } from "./access-annotations.ts";
import { corsKey } from "./cors-annotations.ts";
import { namesClass, namesClosedClass } from "./read-classes.ts";
import { checkOptions } from "./route-support.ts";

export type IngressSettings = ProxyOptions & {
  readonly usersSecret?: AccessSettings["usersSecret"];
  /** May refer to a group of the path's regular expression. */
  readonly rewriteTarget?: string;
  readonly appRoot?: string;
  readonly usesTls?: boolean;
  readonly redirectsToHttps?: boolean;
};

/** Returns the settings, or why the value is refused. */
type Translation = (value: string) => IngressSettings | string;

const plainBackends =
  "the proxy sends plain HTTP or HTTP/2 to pods. Use their plain port, or a Service of type LoadBalancer";
const rate = (requests: number, perMs: number) =>
  requests === 0 ? {} : { rateLimit: { requests, perMs, burst: 5 * requests } };

/** By annotation, without `.ingress.kubernetes.io`. */
const translations: Readonly<Record<string, Translation>> = {
  "kubernetes.io/ingress.allow-http": (value) =>
    value === "false" ? { redirectsToHttps: true } : {},
  "nginx/rewrite-target": (rewriteTarget) => ({ rewriteTarget }),
  "nginx/enable-access-log": (value) => (value === "true" ? { logsAccess: true } : {}),
  "nginx/use-regex": () => ({}),
  "nginx/app-root": (appRoot) => ({ appRoot }),
  "nginx/ssl-redirect": (value) => ({ redirectsToHttps: value === "true" }),
  "nginx/force-ssl-redirect": (value) =>
    value === "true" ? { usesTls: true, redirectsToHttps: true } : {},
  "nginx/permanent-redirect": (to) => ({ redirect: { ...parseRedirect(to), isPermanent: true } }),
  "nginx/temporal-redirect": (to) => ({ redirect: parseRedirect(to) }),
  "nginx/proxy-body-size": (value) =>
    parseBytes(value) === 0 ? {} : { maxBodyBytes: parseBytes(value) ?? -1 },
  "nginx/proxy-read-timeout": (value) => {
    const timeoutMs = 1_000 * Number(value.replace(/s$/, ""));
    return timeoutMs === 0 ? {} : { timeoutMs, idleTimeoutMs: timeoutMs };
  },
  "nginx/limit-rps": (value) => rate(Number(value), 1_000),
  "nginx/limit-rpm": (value) => rate(Number(value), 60_000),
  "nginx/affinity": (value) => (value === "cookie" ? { isSticky: true } : {}),
  "nginx/upstream-vhost": (value) =>
    value.includes("$")
      ? "variables are not expanded. Write the host name"
      : { requestHeaders: [{ name: "Host", value }] },
  "nginx/x-forwarded-prefix": (value) => ({
    requestHeaders: [{ name: "X-Forwarded-Prefix", value }],
  }),
  "nginx/backend-protocol": (value) => {
    if (/^grpc$/i.test(value)) return { isH2c: true };
    return /^(?:auto_)?http$/i.test(value) ? {} : plainBackends;
  },
  "nginx/ssl-passthrough": (value) => (value === "true" ? plainBackends : {}),
  "nginx/canary": (value) =>
    value === "true" ? "an Ingress cannot share a path. Use an HTTPRoute with weights" : {},
  "traefik/router.tls": (value) => (value === "true" ? { usesTls: true } : {}),
  "traefik/router.tls.certresolver": () => ({ usesTls: true }),
  "traefik/router.entrypoints": (value) => {
    const names = value.split(",").map((name) => name.trim());
    const isSecure = (name: string) => name === "websecure" || name === "https";
    if (names.every(isSecure)) return { usesTls: true, redirectsToHttps: true };
    return names.some(isSecure) ? { usesTls: true, redirectsToHttps: false } : {};
  },
  "alb/scheme": () => ({}),
};

const controllerKey =
  /^kubernetes\.io\/(?:ingress|tls-acme)|^[^/]*(?:ingress|nginx|traefik|haproxy|konghq|contour|apisix|higress|cert-?manager|external-dns|gke\.io)[^/]*\//;
/** Names of annotations that restrict access, or can hold configuration that does. */
const protection =
  /auth|(?:white|black|allow|deny|block)-?list|source-range|cidrs|security|middleware|plugin|snippet|owasp|waf|jwt|tls\.options|client-ca|allowed|\/polic(?:y|ies)$/i;
/** The controllers that read restrictions from a Service too. */
const readsServices = /^(?:haproxy[^/]*|konghq\.com|alb\.ingress\.kubernetes\.io)\//;
const disabled = /^(?:false|off|none)$/;
const allAddresses = /^0\.0\.0\.0\/0(?:, ?::\/0)?$/;
const unenforced =
  "Skein's proxy would not enforce this, and would serve the route to everyone. Replace it with ingress-nginx's allowlist-source-range, auth-url or auth-type, or protect the application itself";

const accessLogAnnotation = "skein.internal/access-log";

/** Reads Skein's own annotations, which apply to an HTTPRoute too. */
export function readOwnAnnotations(
  findings: Findings,
  annotations: Readonly<Record<string, string>> = {},
): ProxyOptions {
  const value = annotations[accessLogAnnotation];
  findings.oneOf(`metadata.annotations[${accessLogAnnotation}]`, value, ["true", "false"]);
  return value === "true" ? { logsAccess: true } : {};
}

type Surroundings = {
  readonly soleHost?: string | undefined;
  /** Why the Ingress does not work without an annotation, by its key. */
  readonly misrouting?: ReadonlyMap<string, string>;
};

export function translateAnnotations(
  findings: Findings,
  { annotations = {}, namespace = "" }: ObjectMeta = {},
  { soleHost, misrouting = new Map() }: Surroundings = {},
): IngressSettings {
  for (const [key, detail] of misrouting) findings.alert(`metadata.annotations[${key}]`, detail);
  const unread = new Map<string, string>();
  // In this order, `force-ssl-redirect` overrides `ssl-redirect`.
  for (const key of Object.keys(annotations).sort().reverse()) {
    const value = annotations[key]?.trim();
    if (!controllerKey.test(key) || corsKey.test(key)) continue;
    if (value && !namesClass(key, value)) unread.set(key, value);
    if (!value && protection.test(key))
      findings.warn(`metadata.annotations[${key}]`, "is empty, so it restricts nobody");
  }
  let all: IngressSettings = {
    ...readOwnAnnotations(findings, annotations),
    ...takeAccessSettings(findings, unread, { namespace, soleHost }),
  };
  for (const [key, value] of unread) {
    if (misrouting.has(key) && !protection.test(key)) continue;
    const settings = translate(findings, key, value);
    const requestHeaders = [all, settings].flatMap((each) => each.requestHeaders ?? []);
    all = { ...all, ...settings, ...(requestHeaders.length > 0 && { requestHeaders }) };
  }
  return all;
}

function translate(findings: Findings, key: string, value: string): IngressSettings {
  const at = `metadata.annotations[${key}]`;
  const name = key
    .replace(/^ingress\.kubernetes\.io/, "nginx")
    .replace(".ingress.kubernetes.io", "");
  const isProtection = protection.test(name) && !admitsEveryone(name, value);
  const result = translations[name]?.(value) ?? (isProtection ? unenforced : undefined);
  if (typeof result === "object") {
    checkOptions(findings, at, value, selectOptions(result));
    return result;
  }
  if (result !== undefined) findings.forbidden(at, result);
  else if (/cert-?manager|tls-acme/.test(key))
    findings.warn(
      at,
      "has no effect: Skein's own issuer certifies the hosts of spec.tls while their Secret is missing",
    );
  else findings.warn(at, "has no effect: Skein's proxy serves this Ingress");
  return {};
}

export function asksForRestriction(kind: string, key: string, text: string): boolean {
  const value = text.trim();
  // The other kinds of routes have classes of their own.
  if (kind === "HTTPRoute" && namesClosedClass(key, value)) return true;
  if (value === "" || !controllerKey.test(key) || /cert-?manager|external-dns/.test(key))
    return false;
  return protection.test(key) && !admitsEveryone(key, value);
}

/**
 * Reports restrictions on a kind that does not read them. Only a new one that its controller would
 * enforce is refused: earlier releases stored them, and charts copy common annotations to all
 * their objects.
 */
export function checkStrayRestrictions(
  findings: Findings,
  { kind, metadata }: KubeObject,
  previous: KubeObject | undefined,
): void {
  if (kind === "Ingress") return;
  const isRouting = kind === "HTTPRoute" || kind === "Gateway";
  for (const [key, value] of Object.entries(metadata?.annotations ?? {})) {
    if (!asksForRestriction(kind, key, value)) continue;
    const at = `metadata.annotations[${key}]`;
    const detail = `it keeps out no client on this ${kind}. Restrict an Ingress, or use a Gateway of a private class`;
    const isNew = !asksForRestriction(kind, key, previous?.metadata?.annotations?.[key] ?? "");
    const isEnforcedElsewhere = isRouting || (kind === "Service" && readsServices.test(key));
    if (isEnforcedElsewhere && isNew) findings.forbidden(at, detail);
    else findings.alert(at, detail);
  }
}

function admitsEveryone(name: string, value: string): boolean {
  return disabled.test(value) || (allAddresses.test(value) && !/black|deny|block/.test(name));
}

export function selectOptions({
  rewriteTarget: _target,
  appRoot: _root,
  usersSecret: _secret,
  usesTls: _tls,
  redirectsToHttps: _redirects,
  ...options
}: IngressSettings): ProxyOptions {
  return options;
}

function parseRedirect(url: string): NonNullable<ProxyOptions["redirect"]> {
  const to = url.replace(/\$request_uri$/, "");
  return to === url ? { to, dropsPath: true } : { to };
}
