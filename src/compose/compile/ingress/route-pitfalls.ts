// Warns about ingress rules that are valid, but behave differently than in other reverse proxies.

import type { IngressRule, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { excerpt } from "../../schema/tree.ts";

/** Caddy's `{uri}` and the common variables of nginx. */
const placeholder =
  /\{[a-z][\w.-]*\}|\$(?:host|scheme|uri|args|(?:request|remote|server|proxy|http)_[a-z_]+)\b/;

const trimTrailingSlash = (path: string) => path.replace(/\/$/, "");

export function checkRoutePitfalls(
  rule: IngressRule,
  position: Position,
  diagnostics: Diagnostics,
): void {
  const { path, options } = rule;
  if (path.includes("*")) {
    const message = `the \`*\` in \`${excerpt(path)}\` is not a wildcard`;
    const prefix = trimTrailingSlash(path.slice(0, path.indexOf("*"))) || "/";
    const hint = `write \`${excerpt(prefix)}\`, which matches all paths below it`;
    // Basic auth on such a rule would protect nothing. Without options, it is only useless.
    if (options === undefined) diagnostics.notice(position, message, hint);
    else diagnostics.problem(position, message, hint);
  }
  if (redirectsToItself(rule)) {
    const message = `\`${excerpt(rule.host + path)}\` redirects to itself`;
    const hint =
      "use another host or path; to redirect HTTP to HTTPS, write `https_redirect: true`";
    diagnostics.notice(position, message, hint);
  }
  for (const [key, text = ""] of Object.entries(literalValues(rule))) {
    const [found] = placeholder.exec(text) ?? [];
    if (found === undefined) continue;
    const hint = key.endsWith("headers")
      ? "variables are not supported, so remove it; replicas always get `X-Forwarded-For`, `-Proto` and `-Host`"
      : "variables are not supported, so remove it; the rest of the path and the query are appended automatically";
    diagnostics.notice(position, `\`${excerpt(found)}\` in \`${key}\` is sent literally`, hint);
  }
}

function redirectsToItself({ host, path, options, https }: IngressRule): boolean {
  const target = options?.redirect && URL.parse(options.redirect.to, `http://${host}`);
  // With `tls: off`, another server may handle HTTPS for this host.
  if (!target || (target.protocol === "https:" && https?.mode === "off")) return false;
  return target.host === host && trimTrailingSlash(target.pathname) === trimTrailingSlash(path);
}

function literalValues({ options }: IngressRule): Record<string, string | undefined> {
  return {
    redirect: options?.redirect?.to,
    rewrite: options?.rewrite,
    request_headers: options?.requestHeaders?.map(({ value }) => value).join(),
    response_headers: options?.responseHeaders?.map(({ value }) => value).join(),
  };
}
