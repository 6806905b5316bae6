// Derives each ingress host's certificate status, warnings and HTTPS behavior from the state.

import { pluralize } from "../../../lib/index.ts";
import type { NodeWarning } from "../../reasons/schemas.ts";
import { nodeWarning } from "../../reasons/warning.ts";
import type { ProxyOptions } from "../../spec/network/ingress-spec.ts";
import { type ClusterState, compareText, getStoredHost } from "../index.ts";
import type { HostRule } from "../routes/active-rules.ts";
import { formatCertificateHint } from "./custom-certificate-hint.ts";
import {
  type DesiredCertificate,
  desiredCertificates,
  ingressRules,
  isCustom,
} from "./desired-certificates.ts";
import { dayMs, renewalAtMs } from "./schedule.ts";

type CertificateView = {
  readonly host: string;
  /** A `valid` certificate also has a problem while its renewal fails. */
  readonly state: "valid" | "pending" | "failing" | "expired" | "off";
  /** `local`, `own` (custom), `off` or an ACME directory URL. */
  readonly issuer: string;
  readonly endsAt?: string;
  readonly renewsAt?: string;
  readonly problem?: { readonly cause: string; readonly remedy: string; readonly retryAt?: string };
};

export type RuleWithOptions = HostRule & { readonly options?: ProxyOptions | undefined };

const maxWarnings = 5;

/** Returns the certificate status of each ingress host, keyed as written in its rule. */
export function certificateViews(
  state: ClusterState,
  nowMs: number,
): ReadonlyMap<string, CertificateView> {
  const desiredByHost = desiredCertificates(state);
  const hosts = [...new Set(ingressRules(state).map(({ host }) => host))].sort(compareText);
  return new Map(
    hosts.map((host) => {
      const desired = desiredByHost.get(host);
      return [
        host,
        desired ? buildView(state, desired, nowMs) : { host, state: "off", issuer: "off" },
      ];
    }),
  );
}

function buildView(
  state: ClusterState,
  desired: DesiredCertificate,
  nowMs: number,
): CertificateView {
  const { record } = getStoredHost(state, desired.host);
  const { certificate } = record;
  const problem = findProblem(state, desired, nowMs);
  const [issuer = ""] = (certificate ?? desired).source.split(" ");
  const view = { host: desired.host, issuer, ...(problem && { problem }) };
  if (certificate === undefined) return { ...view, state: problem ? "failing" : "pending" };
  return {
    ...view,
    state: certificate.untilMs > nowMs ? "valid" : "expired",
    endsAt: formatTime(certificate.untilMs),
    ...(issuer !== "own" && { renewsAt: formatTime(renewalAtMs(certificate, record)) }),
  };
}

function findProblem(
  state: ClusterState,
  desired: DesiredCertificate,
  nowMs: number,
): CertificateView["problem"] {
  const { certificate, problem } = getStoredHost(state, desired.host).record;
  if (problem?.source === desired.source) {
    const { cause, remedy, retryAtMs } = problem;
    return { cause, remedy, ...(retryAtMs !== undefined && { retryAt: formatTime(retryAtMs) }) };
  }
  if (!isCustom(desired) || certificate?.source !== desired.source) return undefined;
  if (certificate.untilMs - nowMs > 30 * dayMs) return undefined;
  return {
    cause: "The cluster does not renew custom certificates.",
    remedy: `Obtain a new one and store ${formatCertificateHint(desired)}`,
  };
}

/** Returns the certificate warnings for `skein status`. */
export function certificateWarnings(state: ClusterState, nowMs: number): readonly NodeWarning[] {
  const all = [...certificateViews(state, nowMs).values()].flatMap((view) => {
    const { host, endsAt, problem } = view;
    const isExpired = view.state === "expired";
    if (problem === undefined && !isExpired) return [];
    const summary =
      endsAt === undefined
        ? `${host} has no certificate.`
        : `The certificate of ${host} ${isExpired ? "expired" : "expires"} on ${endsAt.slice(0, 10)}.`;
    return problem ? `${summary} ${problem.cause} ${problem.remedy}` : summary;
  });
  const warning = (message: string) => nodeWarning("certificate_failed", message);
  if (all.length <= maxWarnings) return all.map(warning);
  const more = pluralize(all.length - maxWarnings, "more host name");
  return [
    ...all.slice(0, maxWarnings),
    `Certificate problems affect ${more}. See: skein certificate ls`,
  ].map(warning);
}

export function servesHttps(
  state: ClusterState,
  { host, https }: HostRule,
  nowMs: number,
): boolean {
  const { certificate } = getStoredHost(state, host).record;
  if (certificate === undefined || certificate.untilMs <= nowMs) return false;
  return https?.mode !== "off" && state.https?.issuer !== "off";
}

/**
 * Whether HTTP is redirected. By default, clients are never redirected to a certificate from the
 * local CA, which they may not trust.
 */
export function redirectsToHttps(state: ClusterState, rule: HostRule, nowMs: number): boolean {
  if (!servesHttps(state, rule, nowMs)) return false;
  const { host, https } = rule;
  const { certificate } = getStoredHost(state, host).record;
  const { plainHosts = [] } = state.https ?? {};
  return https?.redirects ?? (certificate?.source !== "local" && !plainHosts.includes(host));
}

/**
 * Whether a route is never served over plain HTTP, because it has only HTTPS listeners or asks for a
 * password. The compilers turn the redirect on for a password, unless the manifest decides.
 */
export function requiresHttps({ https, options, isHttpsOnly }: RuleWithOptions): boolean {
  if (isHttpsOnly) return true;
  return options?.users !== undefined && https?.redirects === true;
}

function formatTime(ms: number): string {
  // biome-ignore lint/style/noRestrictedGlobals: formats the given time
  return new Date(ms).toISOString();
}
