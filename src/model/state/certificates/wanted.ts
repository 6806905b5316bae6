import { type ReadableCell, selectChanges, type Watchable } from "../../../lib/index.ts";
import { certificateSecretsOf, type IngressRule } from "../../spec/index.ts";
import { type ClusterState, findVersion } from "../index.ts";

/** The certificate that an ingress host should have. A change of `source` requires a new one. */
export type Wish = {
  readonly host: string;
  readonly source: string;
  /** For a custom certificate, the secrets that hold its chain and key. */
  readonly secrets: readonly string[];
};

/** Localhost names and IP addresses. */
const neverOrdered = /(?:^|\.)(?:localhost|\d+)$/;
/**
 * Names reserved by RFC 2606, 6762, 7686, 8375 and 9476, ICANN's `internal`, and common private
 * TLDs.
 */
const reserved =
  /^(?:\*\.)?[^.]+$|(?:^|\.)(?:test|example|example\.(?:com|net|org)|invalid|local|onion|arpa|alt|internal|intranet|private|corp|home|lan|localdomain|docker)$/;
const publicIssuer = /^https:\/\/[^/]+\.letsencrypt\.org\//;

export function isAcme(source: string): boolean {
  return source.startsWith("https://");
}

/**
 * Returns the hosts served over TLS. If a host's rules differ, the precedence is custom, local,
 * automatic.
 */
export function wantedHosts(state: ClusterState): ReadonlyMap<string, Wish> {
  const { issuer = "off" } = state.https ?? {};
  if (issuer === "off") return new Map();
  const rules = ingressRules(state).filter(({ https }) => https?.mode !== "off");
  const wishes = new Map<string, Wish>();
  for (const [host, own] of Map.groupBy(rules, (rule) => rule.host)) {
    const secrets = own.map(certificateSecretsOf).find(({ length }) => length > 0) ?? [];
    const isLocal = own.some(({ https }) => https?.mode === "local") || !mayOrder(host, issuer);
    const automatic = isLocal ? "local" : issuer;
    const source = secrets.length > 0 ? ownSource(state, secrets) : automatic;
    wishes.set(host, { host, source, secrets });
  }
  return wishes;
}

export function ingressRules({ services }: ClusterState): readonly IngressRule[] {
  return [...services.values()].flatMap(({ spec }) => spec.ingress);
}

function mayOrder(host: string, issuer: string): boolean {
  return !neverOrdered.test(host) && !(publicIssuer.test(issuer) && reserved.test(host));
}

/** Includes the creation time, because a recreated secret starts at version 1 again. */
function ownSource(state: ClusterState, secrets: readonly string[]): string {
  const versions = secrets.map((name) => {
    const { version = 0, atMs = 0 } = findVersion(state, { kind: "secret", name }) ?? {};
    return `${name}:${version}:${atMs}`;
  });
  return ["own", ...versions].join(" ");
}

/** The changes of the state that can affect certificates. */
export function httpsChanges(state: ReadableCell<ClusterState>): Watchable {
  return selectChanges(state, ({ services, https, values }) => [services, https, values]);
}
