// Compiles the filters of an HTTPRoute to the proxy's options.

import type { IHTTPHeaderFilter } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/HTTPHeaderFilter";
import type { IHTTPPathModifier } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/HTTPPathModifier";
import type { IHTTPRouteFilter } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/HTTPRouteFilter";
import type { ProxyOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { Findings } from "../findings.ts";
import { checkOptions } from "./route-support.ts";

const fieldsByType = new Map([
  ["RequestHeaderModifier", "requestHeaderModifier"],
  ["ResponseHeaderModifier", "responseHeaderModifier"],
  ["RequestRedirect", "requestRedirect"],
  ["URLRewrite", "urlRewrite"],
]);

/** Applies the filters on top of `base`. */
export function compileFilters(
  findings: Findings,
  path: string,
  filters: readonly IHTTPRouteFilter[] | undefined,
  base: ProxyOptions,
): ProxyOptions {
  let all = base;
  const seen = new Set<string>();
  for (const [i, filter] of (filters ?? []).entries()) {
    const at = `${path}.filters[${i}]`;
    const { type = "", ...settings } = filter;
    const field = fieldsByType.get(type);
    if (field === undefined) findings.oneOf(`${at}.type`, type, [...fieldsByType.keys()]);
    else if (seen.has(type)) findings.duplicate(`${at}.type`, type);
    else if (Object.keys(settings).join() !== field)
      findings.invalid(at, type, `set ${field}, and no other filter`);
    else {
      const options = compileFilter(findings, `${at}.${field}`, filter);
      checkOptions(findings, `${at}.${field}`, settings, options);
      all = mergeOptions(all, options);
    }
    seen.add(type);
  }
  return all;
}

function compileFilter(findings: Findings, at: string, filter: IHTTPRouteFilter): ProxyOptions {
  const { requestHeaderModifier, responseHeaderModifier, requestRedirect, urlRewrite } = filter;
  if (requestHeaderModifier) return { requestHeaders: compileHeaders(requestHeaderModifier) };
  if (responseHeaderModifier) return { responseHeaders: compileHeaders(responseHeaderModifier) };
  const { hostname: host, path } = requestRedirect ?? urlRewrite ?? {};
  const rewrite = path && compilePath(findings, `${at}.path`, path);
  if (!requestRedirect)
    return { ...rewrite, ...(host && { requestHeaders: [{ name: "Host", value: host }] }) };
  const { scheme, port, statusCode: status = 302 } = requestRedirect;
  return {
    ...rewrite,
    redirectParts: {
      ...(scheme && { scheme }),
      ...(host && { host }),
      ...(port && { port }),
      status,
    },
  };
}

function compileHeaders({ set = [], add = [], remove = [] }: IHTTPHeaderFilter) {
  return [
    ...set,
    ...add.map((header) => ({ ...header, isAdded: true }) as const),
    ...remove.map((name) => ({ name, value: "" })),
  ];
}

function compilePath(findings: Findings, at: string, path: IHTTPPathModifier): ProxyOptions {
  findings.oneOf(`${at}.type`, path.type ?? "", ["ReplaceFullPath", "ReplacePrefixMatch"]);
  const field = path.type === "ReplaceFullPath" ? "replaceFullPath" : "replacePrefixMatch";
  if (path[field] === undefined) findings.required(`${at}.${field}`);
  return {
    rewrite: path[field] || "/",
    ...(field === "replaceFullPath" && { rewritesWholePath: true }),
  };
}

function mergeOptions(first: ProxyOptions, second: ProxyOptions): ProxyOptions {
  const merged = { ...first, ...second };
  for (const key of ["requestHeaders", "responseHeaders"] as const) {
    if (first[key] === undefined || second[key] === undefined) continue;
    const replaced = new Set(
      second[key].flatMap(({ name, isAdded }) => (isAdded ? [] : `${name}`.toLowerCase())),
    );
    merged[key] = [
      ...first[key].filter(({ name }) => !replaced.has(`${name}`.toLowerCase())),
      ...second[key],
    ];
  }
  return merged;
}
