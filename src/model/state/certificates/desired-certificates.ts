import { type ReadableCell, selectChanges, type Watchable } from "../../../lib/index.ts";
import { certificateSecretsOf } from "../../spec/index.ts";
import { anyHost, hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { type ClusterState, compareText, findValueVersion } from "../index.ts";
import { objectKey, recordsOf } from "../objects/stored-object.ts";
import { activeRules, type HostRule } from "../routes/active-rules.ts";
import { filterRulesOfHost, listWebhookRules } from "../routes/webhook-rules.ts";
import { findValueSet, type ValueSet } from "../secrets/value-sets.ts";
import { selectFromServices } from "../service-indexes.ts";

/** The certificate that an ingress host should have. A change of `source` requires a new one. */
export type DesiredCertificate = {
  readonly host: string;
  readonly source: string;
  /** For a custom certificate, the secrets that hold its chain and key. */
  readonly secrets: readonly string[];
  /** For a custom certificate of a route record, the Secret that holds both. */
  readonly valueSet?: ValueSet;
};

const loopback = /(?:^|\.)localhost$|^127(?:\.\d+){3}$/;
const numeric = /(?:^|\.)\d+$/;
/**
 * The ranges that the internet cannot reach (RFC 1918, 6598 and 4193). It must admit no client:
 * unlike `private`, it has 100.64.0.0/10, which a provider shares among its customers.
 */
export const nonPublicAddress =
  /^(?:(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|f[cd]\w\w:)/;
/**
 * Names reserved by RFC 2606, 6762, 7686, 8375 and 9476, ICANN's `internal`, and common private
 * TLDs.
 */
const reserved =
  /^(?:\*\.)?[^.]+$|(?:^|\.)(?:test|example|example\.(?:com|net|org)|invalid|local|onion|arpa|alt|internal|intranet|private|corp|home|lan|localdomain|docker)$/;
const publicIssuer = /^https:\/\/[^/]+\.letsencrypt\.org\//;

export function isCustom({ secrets, valueSet }: DesiredCertificate): boolean {
  return secrets.length > 0 || valueSet !== undefined;
}

export function isAcme(source: string): boolean {
  return source.startsWith("https://");
}

/**
 * Returns the hosts served over TLS. If a host's rules differ, the precedence is custom, local,
 * automatic.
 */
export function desiredCertificates(state: ClusterState): ReadonlyMap<string, DesiredCertificate> {
  const { issuer = "off", profile = "" } = state.https ?? {};
  if (issuer === "off") return new Map();
  const rules = ingressRules(state).filter(({ https }) => https?.mode !== "off");
  const desired = new Map<string, DesiredCertificate>();
  for (const [host, hostRules] of Map.groupBy(rules, (rule) => rule.host)) {
    const secrets = hostRules.map(certificateSecretsOf).find(({ length }) => length > 0) ?? [];
    const valueSet = hostRules
      .map(({ tlsSecret }) => tlsSecret && findValueSet(state, tlsSecret))
      .find(Boolean);
    if (valueSet !== undefined && secrets.length === 0) {
      const source = `own ${objectKey(valueSet)}:${valueSet.version}`;
      desired.set(host, { host, source, secrets, valueSet });
      continue;
    }
    const isLocal =
      hostRules.some(({ https }) => https?.mode === "local") || !mayOrder(host, issuer, profile);
    const automatic = isLocal ? "local" : issuer;
    const source = secrets.length > 0 ? customSource(state, secrets) : automatic;
    desired.set(host, { host, source, secrets });
  }
  return desired;
}

/** Lists the rules that name a host: those of services, of route records, and of webhooks. */
export function ingressRules(state: ClusterState): readonly HostRule[] {
  const routed = [...activeRules(state).values()]
    .filter(({ host }) => host !== anyHost)
    .sort((a, b) => compareText(hostRouteName(a), hostRouteName(b)));
  const rules = [...state.services.values().flatMap(({ spec }) => spec.ingress), ...routed];
  // A webhook on an application's host must not change that host's certificate.
  const webhooks = listWebhookRules(state).filter(
    ({ host }) => filterRulesOfHost(rules, host).length === 0,
  );
  return [...rules, ...webhooks];
}

function mayOrder(host: string, issuer: string, profile: string): boolean {
  if (loopback.test(host)) return false;
  const isPublic = publicIssuer.test(issuer);
  if (!numeric.test(host)) return !(isPublic && reserved.test(host));
  // Let's Encrypt certifies IP addresses under this profile only.
  return isPublic ? profile === "shortlived" && !nonPublicAddress.test(host) : profile !== "";
}

/** Includes the creation time, because a recreated secret starts at version 1 again. */
function customSource(state: ClusterState, secrets: readonly string[]): string {
  const versions = secrets.map((name) => {
    const { version = 0, atMs = 0 } = findValueVersion(state, { kind: "secret", name }) ?? {};
    return `${name}:${version}:${atMs}`;
  });
  return ["own", ...versions].join(" ");
}

const ingressByService = selectFromServices(({ spec }) =>
  spec.ingress.length > 0 ? spec.ingress : undefined,
);

/** The changes of the state that can affect certificates. */
export function httpsChanges(state: ReadableCell<ClusterState>): Watchable {
  return selectChanges(state, (now) => [
    ingressByService(now),
    activeRules(now),
    activeRules(now).size > 0 && recordsOf(now, "values"),
    listWebhookRules(now)
      .map(({ host }) => host)
      .join(),
    now.https,
    now.values,
    now.rules,
  ]);
}
