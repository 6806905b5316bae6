// Checks before an ACME order that a host name's addresses serve this cluster's challenges.

import { hash } from "node:crypto";
import { lookup, Resolver } from "node:dns/promises";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { isIP } from "node:net";
import { connect } from "node:tls";
import { type Abortable, codeOf, messageOf, onAbort, raceAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { ChallengeProbeResult } from "../challenge-types.ts";
import type { Challenge } from "../types.ts";

const probeTimeoutMs = 3_000;
const maxAddresses = 32;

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
      "Check the leader's DNS, or start all daemons with --issuer-resolver. Without internet access, use --issuer local.",
  });
}

/** Sends one address the validation requests that an issuer would send. */
export async function probeChallenge(
  target: { readonly address: string; readonly httpPort: number; readonly httpsPort: number },
  challenge: TestChallenge,
  options: Abortable,
): Promise<ChallengeProbeResult> {
  const { address: host } = target;
  const signal = timeoutSignal(probeTimeoutMs, options.signal);
  const [http, tls] = await Promise.all([
    classifyResponder(probeHttp({ host, port: target.httpPort, signal }, challenge)),
    classifyResponder(probeTls({ host, port: target.httpsPort, signal }, challenge)),
  ]);
  options.signal.throwIfAborted();
  return { address: host, http, tls };
}

function classifyResponder(probe: Promise<boolean>): Promise<ChallengeProbeResult["http"]> {
  return probe.then(
    (matches) => (matches ? "ours" : "other"),
    (error: unknown) => (/^(?:ERR_SSL|HPE)_/.test(String(codeOf(error))) ? "other" : "closed"),
  );
}

async function probeHttp(
  endpoint: Endpoint,
  { host, token, answer }: TestChallenge,
): Promise<boolean> {
  const path = `/.well-known/acme-challenge/${token}`;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ ...endpoint, path, headers: { host }, agent: false }, resolve).on("error", reject);
  });
  let body = "";
  for await (const chunk of response) {
    body += chunk;
    if (body.length > answer.length) break;
  }
  return body.trimEnd() === answer;
}

async function probeTls(
  { signal, ...endpoint }: Endpoint,
  { host, answer }: TestChallenge,
): Promise<boolean> {
  // A challenge certificate is self-signed, and no data is sent over this connection.
  const tlsOptions = { servername: host, ALPNProtocols: ["acme-tls/1"], rejectUnauthorized: false };
  const socket = connect({ ...endpoint, ...tlsOptions });
  try {
    await once(socket, "secureConnect", { signal });
    return socket.getPeerX509Certificate()?.raw.includes(hash("sha256", answer, "buffer")) ?? false;
  } finally {
    socket.destroy();
  }
}
