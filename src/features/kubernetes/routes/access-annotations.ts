// Translates ingress-nginx's annotations for allow-lists, and basic and external authentication.

import { intersectRanges } from "../../../model/spec/network/allow-list.ts";
import type { ProxyOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { RouteRule } from "../../../model/state/routes/route-record.ts";
import type { Findings } from "../findings.ts";
import { checkName } from "../names.ts";
import { checkOptions } from "./route-support.ts";
import { readSourceRanges } from "./source-ranges.ts";

export type AccessSettings = Pick<
  ProxyOptions,
  "allow" | "users" | "forwardAuth" | "requestHeaders"
> &
  Pick<RouteRule, "usersSecret">;

type Annotation = { readonly at: string; readonly value: string };
type Take = (name: string) => Annotation | undefined;

const prefixes = ["nginx.ingress.kubernetes.io/", "ingress.kubernetes.io/"];

const allowListNames = ["allowlist-source-range", "whitelist-source-range"];

/** Ignoring these admits nobody else. */
const tuning = [
  "auth-cache-key",
  "auth-cache-duration",
  "auth-keepalive",
  "auth-keepalive-requests",
  "auth-keepalive-share-vars",
  "auth-keepalive-timeout",
  "auth-always-set-cookie",
];

/** Directives that the guides of authenticators ask for, and that the proxy follows anyway. */
const impliedDirective =
  /^proxy_set_header\s+X-Forwarded-(?:Host\s+\$(?:http_)?host|Method\s+\$request_method|Proto\s+\$scheme|Uri\s+\$request_uri)$/i;

const literalHostDirective = /^proxy_set_header\s+X-Forwarded-Host\s+([\w.-]+)(?::\d+)?$/i;

/**
 * Removes from `unread` what it translates. The caller refuses the restrictions that remain.
 * `soleHost` is the host name of all requests that the Ingress serves, if there is only one.
 */
export function takeAccessSettings(
  findings: Findings,
  unread: Map<string, string>,
  { namespace, soleHost }: { readonly namespace: string; readonly soleHost: string | undefined },
): AccessSettings {
  const take: Take = (name) => {
    const keys = prefixes.map((prefix) => prefix + name).filter((key) => unread.has(key));
    const value = unread.get(keys[0] ?? "");
    if (value === undefined || /^(?:false|off|none)$/.test(value)) return undefined;
    for (const key of keys) if (unread.get(key) === value) unread.delete(key);
    return { at: `metadata.annotations[${keys[0]}]`, value };
  };
  const [allowlist, whitelist] = allowListNames
    .map(take)
    .map((list) => list && readSourceRanges(findings, list.at, list.value.split(",")));
  const allow = intersectRanges(allowlist, whitelist);
  const usersSecret = readBasicAuth(findings, take, namespace);
  const forwardAuth = readExternalAuth(findings, take, soleHost);
  const satisfy = take("satisfy");
  const restrictions = [allow, usersSecret, forwardAuth].filter(Boolean);
  if (satisfy && satisfy.value !== "all" && restrictions.length > 1)
    findings.forbidden(
      satisfy.at,
      "a request must pass all restrictions of its route. Use a host name for each restriction",
    );
  // As in ingress-nginx, the pods do not get the password.
  const hidesPassword = usersSecret && !forwardAuth;
  return {
    ...(allow && { allow }),
    ...(forwardAuth && { forwardAuth }),
    ...(usersSecret && { usersSecret, users: [] }),
    ...(hidesPassword && { requestHeaders: [{ name: "Authorization", value: "" }] }),
  };
}

function readBasicAuth(
  findings: Findings,
  take: Take,
  namespace: string,
): RouteRule["usersSecret"] {
  const type = take("auth-type");
  if (type === undefined) return undefined;
  findings.oneOf(type.at, type.value, ["basic"]);
  const realm = take("auth-realm");
  if (realm) findings.warn(realm.at, "has no effect: the proxy names the realm");
  const format = take("auth-secret-type");
  if (format) findings.oneOf(format.at, format.value, ["auth-file", "auth-map"]);
  const secret = take("auth-secret");
  if (secret === undefined) {
    findings.forbidden(type.at, "it needs users. Name their Secret in the annotation auth-secret");
    return undefined;
  }
  const ownPrefix = `${namespace}/`;
  const name = secret.value.startsWith(ownPrefix)
    ? secret.value.slice(ownPrefix.length)
    : secret.value;
  if (name.includes("/"))
    findings.forbidden(
      secret.at,
      `only a Secret in the namespace ${namespace} can be used. Copy it there`,
    );
  else checkName(findings, secret.at, name, "dnsSubdomain");
  return format?.value === "auth-map" ? { name } : { name, key: "auth" };
}

function readExternalAuth(
  findings: Findings,
  take: Take,
  soleHost: string | undefined,
): ProxyOptions["forwardAuth"] {
  const url = take("auth-url");
  if (url === undefined) return undefined;
  const method = take("auth-method");
  if (method) findings.oneOf(method.at, method.value, ["GET"]);
  const snippet = take("auth-snippet");
  if (snippet) checkSnippet(findings, snippet, soleHost);
  for (const { at } of tuning.flatMap((name) => take(name) ?? []))
    findings.warn(at, "has no effect: the proxy asks for each request, and passes on all cookies");

  const headers = take("auth-response-headers");
  const signIn = take("auth-signin");
  const parameter = take("auth-signin-redirect-param")?.value ?? "rd";
  let forwardAuth: NonNullable<ProxyOptions["forwardAuth"]> = { url: url.value };
  if (!checkOptions(findings, url.at, url.value, { forwardAuth })) return undefined;
  if (headers) {
    forwardAuth = { ...forwardAuth, headers: splitList(stripComments(headers.value), ",") };
    if (!checkOptions(findings, headers.at, headers.value, { forwardAuth })) return undefined;
  }
  if (signIn) {
    forwardAuth = { ...forwardAuth, signIn: withReturnUrl(signIn.value, parameter) };
    checkOptions(findings, signIn.at, signIn.value, { forwardAuth });
  }
  return forwardAuth;
}

/** Refuses a snippet unless the authenticator gets the same request without it. */
function checkSnippet(findings: Findings, snippet: Annotation, soleHost: string | undefined): void {
  for (const directive of splitList(stripComments(snippet.value), ";")) {
    if (impliedDirective.test(directive)) continue;
    const host = literalHostDirective.exec(directive)?.[1]?.toLowerCase();
    if (host !== undefined && host === soleHost) continue;
    findings.forbidden(
      snippet.at,
      host === undefined
        ? "the proxy runs no nginx directives. It always sends the X-Forwarded and X-Original headers. Remove the snippet"
        : `the proxy sends the request's own host in X-Forwarded-Host, which is not always ${host}. Use an Ingress for each host, or remove the snippet`,
    );
    return;
  }
}

/** authentik's guide has comments inside its values, both in the snippet and in the header list. */
function stripComments(text: string): string {
  return text.replace(/(?<=^|[\s;])#.*/g, "");
}

function withReturnUrl(url: string, parameter: string): string {
  const [, query] = url.split("?");
  if (new URLSearchParams(query).get(parameter)) return url;
  const separator = query === undefined ? "?" : "&";
  return `${url}${separator}${parameter}=$scheme://$http_host$escaped_request_uri`;
}

function splitList(text: string, separator: string): string[] {
  return text
    .split(separator)
    .map((item) => item.trim())
    .filter(Boolean);
}
