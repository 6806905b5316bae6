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

/** As this server has them, or else as programs of this machine get them. */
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
  const answers = Promise.all(questions.map((question) => question.catch(unlessUnknown)));
  const all = await raceAbort(answers, signal);
  return [...new Set(all.flat())].slice(0, maxAddresses);
}

function unlessUnknown(error: unknown): readonly string[] {
  if (codeOf(error) === "ENOTFOUND" || codeOf(error) === "ENODATA") return [];
  throw new CertificateError("setup", {
    cause: `The name cannot be looked up (${codeOf(error) ?? messageOf(error)})`,
    remedy:
      "See to the DNS of the leader, or give all daemons an --issuer-resolver. A cluster without a way out takes --issuer local.",
  });
}

/** Asks at one address what an issuer would ask there. */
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
  // The certificate of a challenge is signed by nobody, and nothing is sent.
  const asked = { servername: host, ALPNProtocols: ["acme-tls/1"], rejectUnauthorized: false };
  const socket = connect({ ...door, ...asked });
  try {
    await once(socket, "secureConnect", { signal });
    return socket.getPeerX509Certificate()?.raw.includes(hash("sha256", answer, "buffer")) ?? false;
  } finally {
    socket.destroy();
  }
}
