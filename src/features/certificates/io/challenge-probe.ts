// Checks before an ACME order that a host name's addresses serve this cluster's challenges.

import { hash } from "node:crypto";
import { lookup, Resolver } from "node:dns/promises";
import { once } from "node:events";
import { BlockList, isIP } from "node:net";
import { connect } from "node:tls";
import { type Abortable, codeOf, messageOf, onAbort, raceAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { ChallengeProbeResult } from "../challenge-types.ts";
import type { Challenge } from "../types.ts";
import { type ProbeTarget, probeHttp, probeTimeoutMs } from "./http-probe.ts";

const maxAddresses = 32;

/** No issuer validates at these. The link-local ones include the metadata services of clouds. */
const neverProbed = new BlockList();
neverProbed.addSubnet("0.0.0.0", 8);
neverProbed.addSubnet("169.254.0.0", 16);
neverProbed.addSubnet("224.0.0.0", 3);
neverProbed.addAddress("::", "ipv6");
neverProbed.addSubnet("fe80::", 10, "ipv6");
neverProbed.addSubnet("ff00::", 8, "ipv6");

type TestChallenge = Omit<Challenge, "type">;
type Endpoint = { readonly host: string; readonly port: number; readonly signal: AbortSignal };

/** Resolves a host name through the given DNS server, or else through the system resolver. */
export async function resolveHostAddresses(
  name: string,
  server: string | undefined,
  { signal }: Abortable,
): Promise<readonly string[]> {
  if (isIP(name)) return [name];
  const resolver = new Resolver({ timeout: probeTimeoutMs, tries: 2 });
  if (server !== undefined) resolver.setServers([server]);
  signal.throwIfAborted();
  using _cancel = onAbort(signal, () => resolver.cancel());
  const lookups =
    server === undefined
      ? [lookup(name, { all: true }).then((all) => all.map(({ address }) => address))]
      : [resolver.resolve4(name), resolver.resolve6(name)];
  const results = Promise.all(lookups.map((result) => result.catch(ignoreNotFound)));
  const all = await raceAbort(results, signal);
  return [...new Set(all.flat())].slice(0, maxAddresses);
}

function ignoreNotFound(error: unknown): readonly string[] {
  if (codeOf(error) === "ENOTFOUND" || codeOf(error) === "ENODATA") return [];
  throw new CertificateError("setup", {
    cause: `DNS lookup of the host name failed (${codeOf(error) ?? messageOf(error)})`,
    remedy:
      "Check the leader's DNS, or add --issuer-resolver to the node settings. Without internet access, use --issuer local.",
  });
}

/** Whoever deploys a route chooses its host name, and so the addresses in its DNS records. */
export function mayProbe(address: string): boolean {
  return !neverProbed.check(address, isIP(address) === 6 ? "ipv6" : "ipv4");
}

/** Sends one address the validation requests that an issuer would send. */
export async function probeChallenge(
  target: ProbeTarget,
  challenge: TestChallenge,
  options: Abortable,
): Promise<ChallengeProbeResult> {
  const { address } = target;
  if (!mayProbe(address)) return { address, http: "other", tls: "other" };
  const signal = timeoutSignal(probeTimeoutMs, options.signal);
  const [httpResult, tls] = await Promise.all([
    probeHttp(target, challenge, options).catch((error) => ({ http: classifyFailure(error) })),
    probeTls({ host: address, port: target.httpsPort, signal }, challenge).catch(classifyFailure),
  ]);
  options.signal.throwIfAborted();
  return { address, ...httpResult, tls };
}

/** A protocol error shows that some other server listens on the port. */
function classifyFailure(error: unknown): "other" | "closed" {
  return /^(?:ERR_SSL|HPE)_/.test(String(codeOf(error))) ? "other" : "closed";
}

async function probeTls(
  { signal, ...endpoint }: Endpoint,
  { host, answer }: TestChallenge,
): Promise<"ours" | "other"> {
  // A challenge certificate is self-signed, and no data is sent over this connection.
  const tlsOptions = { servername: host, ALPNProtocols: ["acme-tls/1"], rejectUnauthorized: false };
  const socket = connect({ ...endpoint, ...tlsOptions });
  try {
    await once(socket, "secureConnect", { signal });
    const digest = hash("sha256", answer, "buffer");
    return socket.getPeerX509Certificate()?.raw.includes(digest) ? "ours" : "other";
  } finally {
    socket.destroy();
  }
}
