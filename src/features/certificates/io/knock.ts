// Checks before an ACME order that a host name's addresses serve this cluster's challenges.

import { hash } from "node:crypto";
import { lookup, Resolver } from "node:dns/promises";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { connect } from "node:tls";
import { type Abortable, codeOf, messageOf, onAbort, raceAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { Challenge } from "../parts.ts";
import type { Knock } from "../ways.ts";

const knockMs = 3_000;
const maxAddresses = 32;

type Question = Omit<Challenge, "way">;
type Door = { readonly host: string; readonly port: number; readonly signal: AbortSignal };

/** Resolves a host name through the given DNS server, or else through the system resolver. */
export async function addressesOf(
  name: string,
  server: string | undefined,
  { signal }: Abortable,
): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: knockMs, tries: 2 });
  if (server !== undefined) resolver.setServers([server]);
  signal.throwIfAborted();
  using _cancel = onAbort(signal, () => resolver.cancel());
  const questions =
    server === undefined
      ? [lookup(name, { all: true }).then((all) => all.map(({ address }) => address))]
      : [resolver.resolve4(name), resolver.resolve6(name)];
  const answers = Promise.all(questions.map((result) => result.catch(unlessUnknown)));
  const all = await raceAbort(answers, signal);
  return [...new Set(all.flat())].slice(0, maxAddresses);
}

function unlessUnknown(error: unknown): readonly string[] {
  if (codeOf(error) === "ENOTFOUND" || codeOf(error) === "ENODATA") return [];
  throw new CertificateError("setup", {
    cause: `DNS lookup of the host name failed (${codeOf(error) ?? messageOf(error)})`,
    remedy:
      "Check the leader's DNS, or start all daemons with --issuer-resolver. Without internet access, use --issuer local.",
  });
}

/** Sends one address the validation requests that an issuer would send. */
export async function knock(
  at: { readonly address: string; readonly httpPort: number; readonly httpsPort: number },
  question: Question,
  wanted: Abortable,
): Promise<Knock> {
  const { address: host } = at;
  const signal = timeoutSignal(knockMs, wanted.signal);
  const [http, tls] = await Promise.all([
    whoAnswers(answersHttp({ host, port: at.httpPort, signal }, question)),
    whoAnswers(answersTls({ host, port: at.httpsPort, signal }, question)),
  ]);
  wanted.signal.throwIfAborted();
  return { address: host, http, tls };
}

function whoAnswers(isRight: Promise<boolean>): Promise<Knock["http"]> {
  return isRight.then(
    (is) => (is ? "ours" : "other"),
    (error: unknown) => (/^(?:ERR_SSL|HPE)_/.test(String(codeOf(error))) ? "other" : "closed"),
  );
}

async function answersHttp(door: Door, { host, token, answer }: Question): Promise<boolean> {
  const path = `/.well-known/acme-challenge/${token}`;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ ...door, path, headers: { host }, agent: false }, resolve).on("error", reject);
  });
  let body = "";
  for await (const chunk of response) {
    body += chunk;
    if (body.length > answer.length) break;
  }
  return body.trimEnd() === answer;
}

async function answersTls({ signal, ...door }: Door, { host, answer }: Question): Promise<boolean> {
  // A challenge certificate is self-signed, and no data is sent over this connection.
  const asked = { servername: host, ALPNProtocols: ["acme-tls/1"], rejectUnauthorized: false };
  const socket = connect({ ...door, ...asked });
  try {
    await once(socket, "secureConnect", { signal });
    return socket.getPeerX509Certificate()?.raw.includes(hash("sha256", answer, "buffer")) ?? false;
  } finally {
    socket.destroy();
  }
}
