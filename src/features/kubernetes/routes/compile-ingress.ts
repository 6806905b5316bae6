// Compiles an Ingress to a route record.

import type { IHTTPIngressPath } from "kubernetes-models/networking.k8s.io/v1/HTTPIngressPath";
import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import type { IIngressBackend } from "kubernetes-models/networking.k8s.io/v1/IngressBackend";
import { anyHost } from "../../../model/spec/network/ingress-patterns.ts";
import type { Cors, ProxyOptions } from "../../../model/spec/network/ingress-spec.ts";
import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";
import type {
  RouteRecord,
  RouteRule,
  RouteTarget,
} from "../../../model/state/routes/route-record.ts";
import { describeChange } from "../../services/changed-defaults/changed-default.ts";
import {
  hasPasswordOverTls,
  ingressPasswordDefault,
} from "../../services/changed-defaults/ingress-password.ts";
import type { Findings } from "../findings.ts";
import type { WriteContext } from "../resource.ts";
import { type IngressSettings, selectOptions, translateAnnotations } from "./annotations.ts";
import { findMisrouting } from "./check-misrouting.ts";
import { compileCors } from "./cors-annotations.ts";
import { reportPlaceholder, toClosedRule } from "./placeholders.ts";
import { checkOptions, checkTargetCount, compileMatch, warnOfRivals } from "./route-support.ts";

type Spec = NonNullable<IIngress["spec"]>;

export function compileIngress(ingress: IIngress, context: WriteContext<IIngress>): RouteRecord {
  const mayUseAnyHost = context.caller.grant.namespaces === undefined;
  const cors = compileCors(ingress, context);
  const rules = compileRules(context.findings, ingress, { mayUseAnyHost, cors });
  warnOfRivals(rules, context);
  const { stored } = context;
  const staysPlaceholder =
    hasRecord(stored, "route") && isPlaceholder({ labels: ingress.metadata?.labels ?? {} });
  const heldBackends = staysPlaceholder ? stored.record.heldBackends : undefined;
  const record = { type: "route", rules, ...(heldBackends && { heldBackends }) } as const;
  if (hasPasswordOverTls(stored?.record, undefined) && hasPasswordOverTls(record, true))
    context.findings.warn(
      "spec.tls",
      `a new default applies. ${describeChange(ingressPasswordDefault)}`,
    );
  return record;
}

export function compileRules(
  findings: Findings,
  ingress: IIngress,
  { mayUseAnyHost = true, cors }: { mayUseAnyHost?: boolean; cors?: Cors | undefined } = {},
): RouteRule[] {
  const { metadata, spec = {} } = ingress;
  const surroundings = { soleHost: findSoleHost(spec), misrouting: findMisrouting(ingress) };
  const settings = {
    ...translateAnnotations(findings, metadata, surroundings),
    ...(cors && { cors }),
  };
  const paths = (spec.rules ?? []).flatMap(({ host = anyHost, http }, i) =>
    (http?.paths ?? []).map((path, j) => ({
      host,
      ...compilePath(findings, `spec.rules[${i}].http.paths[${j}].path`, path, settings),
    })),
  );
  if (reportPlaceholder(findings, metadata)) return paths.map(toClosedRule);
  const plain = [
    ...compileAppRoot(findings, spec, settings),
    ...paths,
    ...compileDefault(findings, spec, settings, mayUseAnyHost),
  ];
  const rules = withTls(findings, plain, spec, settings);
  const { usersSecret } = settings;
  return usersSecret ? rules.map((rule) => ({ ...rule, usersSecret })) : rules;
}

/** The endings with which a pattern means no more than its prefix, such as `(/|$)(.*)` and `/*`. */
const anyRest =
  /(?:\(\/\|\$\)|\(\$\|\/\)|\/\??)(?:\(\.[*+]\)|\.?\*)\$?$|\(\/\.\*\)\??$|\(\.\*\)$|\.\*$/;

export function splitPattern(path: string): { readonly prefix: string; readonly rest: string } {
  const rest = anyRest.exec(path)?.[0] ?? "";
  return { prefix: path.slice(0, path.length - rest.length) || "/", rest };
}

export function isPattern(path: string): boolean {
  return /[()[\]{}|*\\^]|\$$/.test(path);
}

function compilePath(
  findings: Findings,
  at: string,
  { path = "", pathType, backend }: IHTTPIngressPath,
  settings: IngressSettings,
): Omit<RouteRule, "host"> {
  const isExact = pathType === "Exact";
  const { prefix, rest } = isExact ? { prefix: path || "/", rest: "" } : splitPattern(path);
  if (!isExact && isPattern(prefix))
    findings.forbidden(
      at,
      `the proxy does not match patterns such as ${path}. Use a prefix, which may end in (/|$)(.*)`,
    );
  const { rewriteTarget = path } = settings;
  const rewrite = rewriteTarget === path ? {} : compileRewrite(findings, at, rest, rewriteTarget);
  return {
    ...compileMatch(findings, at, prefix, isExact),
    targets: [toTarget(backend, { ...selectOptions(settings), ...rewrite })],
  };
}

/** As in ingress-nginx, a target replaces the whole path unless it refers to the rest of it. */
function compileRewrite(
  findings: Findings,
  at: string,
  rest: string,
  target: string,
): ProxyOptions {
  const [, base = target, group] = /^(.*)\$(\d)$/.exec(target) ?? [];
  const groupCount = rest.split("(").length - 1;
  const keepsRest = Number(group) === groupCount;
  if (base.includes("$") || Number(group) < groupCount)
    findings.forbidden(
      at,
      `the rewrite-target ${target} can refer only to the last group of the path, at its end. Use /PREFIX(/|$)(.*) with /$2`,
    );
  const options: ProxyOptions = {
    rewrite: base || "/",
    ...(!keepsRest && { rewritesWholePath: true }),
  };
  checkOptions(findings, "metadata.annotations", target, options);
  return options;
}

function compileAppRoot(
  findings: Findings,
  spec: Spec,
  { appRoot, logsAccess, allow, users, forwardAuth }: IngressSettings,
): RouteRule[] {
  if (appRoot === undefined || appRoot === "/") return [];
  const options = {
    redirect: { to: appRoot, dropsPath: true },
    ...(logsAccess && { logsAccess }),
  } as const;
  checkOptions(findings, "metadata.annotations", appRoot, options);
  const access = {
    ...(allow && { allow }),
    ...(users && { users }),
    ...(forwardAuth && { forwardAuth }),
  };
  return listHosts(spec).map((host) => ({
    host,
    path: "/",
    isExact: true,
    targets: [{ options: { ...options, ...access } }],
  }));
}

function compileDefault(
  findings: Findings,
  spec: Spec,
  settings: IngressSettings,
  mayUseAnyHost: boolean,
): RouteRule[] {
  if (spec.defaultBackend === undefined) return [];
  const targets = [toTarget(spec.defaultBackend, selectOptions(settings))];
  const own = listHosts(spec);
  const isLimited = !mayUseAnyHost && own.length > 0;
  if (isLimited)
    findings.warn(
      "spec.defaultBackend",
      "serves only the hosts of this Ingress, because the token is limited to namespaces",
    );
  // A fallback for one host would hide the rules for any host.
  const hosts = own.includes(anyHost) ? [anyHost] : isLimited ? own : [...own, anyHost];
  return hosts.map((host) => ({ host, path: "/", isFallback: true, targets }));
}

function listHosts({ rules = [] }: Spec): readonly string[] {
  return [...new Set(rules.map(({ host = anyHost }) => host))];
}

function toTarget({ service }: IIngressBackend, options: ProxyOptions): RouteTarget {
  return {
    ...(service && {
      backend: { name: service.name, port: service.port?.name || (service.port?.number ?? 0) },
    }),
    ...(Object.keys(options).length > 0 && { options }),
  };
}

const toWildcard = (host: string) => host.replace(/^[^.]+/, "*");

/** Certificates go by a rule's host, so a broader rule is repeated for each TLS host that it serves. */
function withTls(
  findings: Findings,
  rules: readonly RouteRule[],
  { tls = [] }: Spec,
  { usesTls, redirectsToHttps, usersSecret }: IngressSettings,
): RouteRule[] {
  const redirects = redirectsToHttps ?? (usersSecret === undefined ? undefined : true);
  const secrets = new Map(
    tls
      .toReversed()
      .flatMap(({ hosts, secretName = "" }) =>
        (hosts?.length ? hosts : [anyHost]).map((host) => [host, secretName] as const),
      ),
  );
  const routed = new Set(rules.map(({ host }) => host));
  const unrouted = [...secrets.keys()].filter((host) => host !== anyHost && !routed.has(host));
  const broad = rules.filter(({ host }) => host === toWildcard(host));
  if (!checkTargetCount(findings, rules.length + broad.length * unrouted.length)) return [];
  const repeated = unrouted.flatMap((host) =>
    broad
      .filter((rule) => rule.host === anyHost || rule.host === toWildcard(host))
      .map((rule) => ({ ...rule, host })),
  );
  const all = [...rules, ...repeated].map((rule) => {
    const secret =
      secrets.get(rule.host) ?? secrets.get(toWildcard(rule.host)) ?? secrets.get(anyHost);
    if (rule.host === anyHost || (secret === undefined && !usesTls)) return rule;
    return {
      ...rule,
      tls: { ...(secret && { secret }), ...(redirects !== undefined && { redirects }) },
    };
  });
  if ((tls.length > 0 || usesTls || redirectsToHttps) && !all.some((rule) => rule.tls))
    findings.alert(
      "spec.tls",
      "names no host of a rule, so only plain HTTP is served. Name the host in both",
    );
  return all;
}

/** A default backend and a rule without a host serve any host name. */
function findSoleHost({ rules = [], defaultBackend }: NonNullable<IIngress["spec"]>) {
  const [host, ...others] = new Set(rules.map((rule) => rule.host));
  return others.length === 0 && defaultBackend === undefined ? host : undefined;
}
