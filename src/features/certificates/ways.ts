// Selects ACME challenge types from the results of probing a host name's addresses.

import { CertificateError } from "../../model/state/certificates/errors.ts";
import type { Way } from "./parts.ts";

/** The result of probing one address of a host name. */
export type Knock = {
  readonly address: string;
  readonly http: "ours" | "other" | "closed";
  readonly tls: "ours" | "other" | "closed";
};

/** Private ranges (RFC 1918, 6598 and 4193), which a public issuer cannot reach. */
const privateAddress =
  /^(?:(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|f[cd]\w\w:)/;
const otherwise = "For a private host name, set `tls: local` in its ingress rule.";

/**
 * Returns the challenge types that can succeed. The issuer may try any address, so a foreign server
 * on one address rules a port out. An unreachable address, such as a failed node's, does not.
 * @throws CertificateError if the host name does not point to this cluster.
 */
export function openWays(host: string, knocks: readonly Knock[], hasHook: boolean): readonly Way[] {
  const at = (port: "http" | "tls", who: Knock["http"]) =>
    knocks.filter((knock) => knock[port] === who).length;
  const ports = (["http", "tls"] as const)
    .filter((port) => at(port, "ours") > 0 && at(port, "other") === 0)
    .sort((a, b) => at(a, "closed") - at(b, "closed"));
  if (ports.length === 0) throw new CertificateError("setup", whyNotHere(host, knocks));
  const direct = ports.map((port): Way => (port === "http" ? "http-01" : "tls-alpn-01"));
  if (!host.startsWith("*.")) {
    if (!hasHook) return direct;
    const isInside = knocks.every(({ address }) => privateAddress.test(address));
    return isInside ? ["dns-01", ...direct] : [...direct, "dns-01"];
  }
  if (hasHook) return ["dns-01"];
  throw new CertificateError("setup", {
    cause: "A wildcard certificate needs a DNS challenge, but the leader has no DNS hook",
    remedy: "Start the daemons with --dns-hook PROGRAM, or set `certificate` in the ingress rule.",
  });
}

function whyNotHere(host: string, knocks: readonly Knock[]) {
  const point = `Point the A and AAAA records of ${host} at nodes of this cluster`;
  if (knocks.length === 0) {
    return { cause: "The host name has no address in DNS", remedy: `${point}. ${otherwise}` };
  }
  const list = (some: readonly Knock[]) =>
    some
      .map(({ address }) => address)
      .sort()
      .join(", ");
  const others = knocks.filter(({ http, tls }) => http === "other" || tls === "other");
  if (others.length > 0) {
    return {
      cause: `The host name resolves to ${list(others)}, where no running daemon of this cluster responds`,
      remedy: `${point} only. Behind a proxy that terminates TLS, set \`tls: off\` in its ingress rule.`,
    };
  }
  return {
    cause: `The host name resolves to ${list(knocks)}, where ports 80 and 443 are closed`,
    remedy: `${point}, and open these ports in their firewall. ${otherwise}`,
  };
}
