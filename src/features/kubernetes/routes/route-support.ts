// What Ingresses, Gateways and HTTPRoutes have in common.

import { hostRouteName, plainPath } from "../../../model/spec/network/ingress-patterns.ts";
import { proxyOptionsSpec } from "../../../model/spec/network/ingress-spec.ts";
import { describeObject } from "../../../model/state/objects/stored-object.ts";
import { activeRules, maxRouteTargets } from "../../../model/state/routes/active-rules.ts";
import type { RouteRule } from "../../../model/state/routes/route-record.ts";
import type { Findings } from "../findings.ts";
import { isName } from "../names.ts";
import type { WriteContext } from "../resource.ts";

export function checkHost(findings: Findings, path: string, host: string | undefined): void {
  if (host === undefined) return;
  if (/^\d+(?:\.\d+){3}$/.test(host))
    findings.invalid(path, host, "use a DNS name, not an IP address");
  else if (!isName("dnsSubdomain", host.replace(/^\*\./, "")))
    findings.invalid(path, host, `use a lower-case DNS name, optionally starting with "*."`);
}

/** Checks a path that is compared literally. */
export function checkLiteralPath(findings: Findings, at: string, path: string): void {
  if (!path.startsWith("/")) findings.invalid(at, path, `start it with "/"`);
  else if (/\/\/|\/\.\.?(?:\/|$)|%2f/i.test(path))
    findings.invalid(at, path, `remove "%2F" and empty, "." and ".." segments`);
}

/** A trailing slash means nothing in a prefix. */
export function compileMatch(
  findings: Findings,
  at: string,
  path: string,
  isExact: boolean,
): Pick<RouteRule, "path" | "isExact"> {
  const encoded = path.toWellFormed().replaceAll(/[^!-~]+/g, encodeURIComponent);
  if (!plainPath.test(encoded))
    findings.invalid(at, path, `use at most 1024 characters, without "?" and "#"`);
  return isExact ? { path: encoded, isExact } : { path: encoded.replace(/(?<=.)\/$/, "") };
}

/** Returns whether the proxy accepts the options, which it copies into HTTP messages. */
export function checkOptions(
  findings: Findings,
  at: string,
  value: unknown,
  options: object,
): boolean {
  const [issue] = proxyOptionsSpec.safeParse(options).error?.issues ?? [];
  if (issue === undefined) return true;
  const detail =
    issue.code === "custom"
      ? issue.message
      : "the proxy cannot use this; check its syntax and range";
  findings.invalid(at, value, detail);
  return false;
}

/** Returns whether the number is within the limit. Call it before building that many. */
export function checkTargetCount(findings: Findings, count: number): boolean {
  if (count > maxRouteTargets)
    findings.forbidden(
      "spec.rules",
      `hosts, paths and backends form ${count} combinations, and the limit is ${maxRouteTargets}. Split the object`,
    );
  return count <= maxRouteTargets;
}

export function warnOfRivals(
  rules: readonly RouteRule[],
  { view, stored, findings }: WriteContext<unknown>,
): void {
  for (const rule of rules) {
    const rival = activeRules(view.state).get(hostRouteName(rule));
    if (rival === undefined || rival.isFallback !== rule.isFallback) continue;
    if (stored === undefined || describeObject(stored) !== describeObject(rival.object))
      findings.warn(
        "spec.rules",
        `another ${rival.object.kind} also routes ${hostRouteName(rule)}, and the older object gets the requests. Remove one of the rules`,
      );
  }
}
