import type { IngressRule, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { shortened } from "../../schema/tree.ts";

/** Caddy's `{uri}` and the common variables of nginx. */
const placeholder =
  /\{[a-z][\w.-]*\}|\$(?:host|scheme|uri|args|(?:request|remote|server|proxy|http)_[a-z_]+)\b/;

const bare = (path: string) => path.replace(/\/$/, "");

/** Tells of what is well written, and does not do here what it does in other proxies. */
export function checkPitfalls(
  rule: IngressRule,
  position: Position,
  diagnostics: Diagnostics,
): void {
  const { path, options } = rule;
  if (path.includes("*")) {
    const what = `the \`*\` in \`${shortened(path)}\` is no wildcard`;
    const prefix = bare(path.slice(0, path.indexOf("*"))) || "/";
    const hint = `write \`${shortened(prefix)}\`, which has all below it`;
    // A password there would guard nothing. Without options, version 0.1 took such a rule.
    if (options === undefined) diagnostics.notice(position, what, hint);
    else diagnostics.problem(position, what, hint);
  }
  if (redirectsToItself(rule)) {
    const what = `\`${shortened(rule.host + path)}\` redirects to itself`;
    const hint = "name another host or path; from HTTP to HTTPS it is `https_redirect: true`";
    diagnostics.notice(position, what, hint);
  }
  for (const [key, text = ""] of Object.entries(sentTexts(rule))) {
    const [found] = placeholder.exec(text) ?? [];
    if (found === undefined) continue;
    const hint = key.endsWith("headers")
      ? "there are no variables; replicas get `X-Forwarded-For`, `-Proto` and `-Host` unasked"
      : "there are no variables; the rest of the path and the query follow unasked";
    diagnostics.notice(
      position,
      `\`${shortened(found)}\` in \`${key}\` is sent as it stands`,
      hint,
    );
  }
}

function redirectsToItself({ host, path, options, https }: IngressRule): boolean {
  const target = options?.redirect && URL.parse(options.redirect.to, `http://${host}`);
  // With `tls: off`, HTTPS for the name is somebody else's.
  if (!target || (target.protocol === "https:" && https?.mode === "off")) return false;
  return target.host === host && bare(target.pathname) === bare(path);
}

function sentTexts({ options }: IngressRule): Record<string, string | undefined> {
  return {
    redirect: options?.redirect?.to,
    rewrite: options?.rewrite,
    request_headers: options?.requestHeaders?.map(({ value }) => value).join(),
    response_headers: options?.responseHeaders?.map(({ value }) => value).join(),
  };
}
