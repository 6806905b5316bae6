import { CertificateError } from "../../model/state/certificates/errors.ts";
import type { Way } from "./parts.ts";

/** Who answers at one address of a name. */
export type Knock = {
  readonly address: string;
  readonly http: "ours" | "other" | "closed";
  readonly tls: "ours" | "other" | "closed";
};

/** RFC 1918, 6598 and 4193: a public issuer does not get there. */
const privateAddress =
  /^(?:(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|f[cd]\w\w:)/;
const otherwise = "A name that is not public takes `tls: local` in its rule.";

/**
 * The challenges that can succeed. The issuer may try any address: one at which somebody else
 * answers rules a port out, one that is silent, as of a lost machine, does not.
 * @throws CertificateError where the name does not lead here.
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
    cause: "A wildcard is proved by a record in DNS, and the leader has no hook that sets one",
    remedy: "Start the daemons with --dns-hook PROGRAM, or give the rule a `certificate`.",
  });
}

function whyNotHere(host: string, knocks: readonly Knock[]) {
  const point = `Point the A and AAAA records of ${host} at machines of this cluster`;
  if (knocks.length === 0) {
    return { cause: "The name has no address in DNS", remedy: `${point}. ${otherwise}` };
  }
  const list = (some: readonly Knock[]) =>
    some
      .map(({ address }) => address)
      .sort()
      .join(", ");
  const others = knocks.filter(({ http, tls }) => http === "other" || tls === "other");
  if (others.length > 0) {
    return {
      cause: `The name leads to ${list(others)}, where no running daemon of this cluster answers`,
      remedy: `${point} only. Behind a proxy that has the certificate, write \`tls: off\` in its rule.`,
    };
  }
  return {
    cause: `The name leads to ${list(knocks)}, where ports 80 and 443 are closed`,
    remedy: `${point}, and open these ports in their firewall. ${otherwise}`,
  };
}
