// Drives an ACME order to completion, in a way that a new leader can resume.

import { type Abortable, assert, backoffMs, codeOf } from "../../lib/index.ts";
import { CertificateError } from "../../model/state/certificates/errors.ts";
import {
  dayMs,
  recentOrders,
  requireRoomForOrder,
} from "../../model/state/certificates/schedule.ts";
import type { Wish } from "../../model/state/certificates/wanted.ts";
import type { HostRecord } from "../../model/state/index.ts";
import { accountKey, certificateKey } from "../secrets/index.ts";
import type { HostFile } from "./host-file.ts";
import {
  type Issuer,
  type IssuingParts,
  issuerCallMs,
  type KeyPair,
  type OfferedChallenge,
  type Way,
} from "./parts.ts";

export type Job = IssuingParts & Wish & Abortable & { readonly file: HostFile };

/** About three minutes. */
const maxLooks = 40;

/**
 * Orders a certificate, or resumes the order in the replicated state. An order is committed before
 * it is sent to the issuer, and is validated only once its URL is committed too.
 */
export async function orderCertificate(job: Job): Promise<KeyPair> {
  const { host, source, file, signal } = job;
  const { account } = job.state.get().https ?? {};
  assert(account !== undefined, "the account key is committed before the first order");
  const begun = file.record.order?.source === source ? file.record.order : undefined;
  let seen: Promise<readonly Way[]> | undefined;
  const ways = () => (seen ??= job.waysTo(host, { signal }));
  if (begun?.url === undefined) await ways();
  const accountKeyPem = job.open(accountKey, account);
  const issuer = await job.connect({ directory: source, accountKeyPem, host }, { signal });
  const order = begun ?? { source, key: job.seal(certificateKey(host), job.mint.newKey()) };
  let url = begun?.url;
  if (url === undefined) {
    url = (begun && (await findLostOrder(job, issuer))) ?? (await placeOrder(job, issuer, order));
    await file.write({ ...file.record, order: { ...order, url } }, job);
  }
  const keyPem = job.open(certificateKey(host), order.key);
  const chainPem = await followOrder(job, issuer, { url, keyPem, ways });
  const pair = job.mint.read(`${chainPem}\n${keyPem}`, host, job.clock.now());
  if (typeof pair !== "string") return pair;
  throw new CertificateError("refused", {
    cause: `The issuer returned an unusable certificate: ${pair}`,
    remedy: `Check the clocks of the nodes, then run: skein certificate renew ${host}`,
    // The certificate counts against the issuer's weekly rate limit.
    waitMs: 2 * dayMs,
  });
}

/**
 * Looks for an order that was committed without a URL. The request for it may still be in flight.
 */
async function findLostOrder({ clock, signal }: Job, issuer: Issuer): Promise<string | undefined> {
  const found = await issuer.findOrder();
  if (found !== undefined) return found;
  await clock.sleep(2 * issuerCallMs, { signal });
  return await issuer.findOrder();
}

async function placeOrder(job: Job, issuer: Issuer, order: HostRecord["order"]) {
  const { file, clock } = job;
  const nowMs = clock.now();
  requireRoomForOrder(job.state.get(), nowMs);
  const orderedAtMs = [...recentOrders(file.record, nowMs), nowMs];
  const { order: _lost, ...before } = file.record;
  const askedAtMs = clock.monotonic();
  await file.write({ ...before, order, orderedAtMs }, job);
  // By now another leader may have searched for this order and concluded that it does not exist.
  if (clock.monotonic() - askedAtMs >= issuerCallMs)
    throw new Error("Committing the order took too long.");
  return await issuer.order().catch(async (error: unknown) => {
    // The issuer rejected the order, so there is no lost order to search for later.
    if (codeOf(error) === "limit") await file.write({ ...before, orderedAtMs }, job);
    throw error;
  });
}

async function followOrder(
  job: Job,
  issuer: Issuer,
  order: { readonly url: string; readonly keyPem: string; ways(): Promise<readonly Way[]> },
): Promise<string> {
  const { clock, signal } = job;
  await using presented = new AsyncDisposableStack();
  let challenge: OfferedChallenge | undefined;
  for (let look = 0; look < maxLooks; look++) {
    const status = await issuer.status(order.url);
    if (status.kind === "valid") return status.chainPem;
    if (status.kind === "ready") await issuer.finalize(order.url, order.keyPem);
    if (status.kind === "pending" && challenge === undefined) {
      challenge =
        status.challenges.find(({ isStarted }) => isStarted) ??
        chosen(job, status.challenges, await order.ways());
      presented.use(await job.present(challenge, { signal }));
      if (!challenge.isStarted) await issuer.start(challenge);
    }
    await clock.sleep(backoffMs(look, { initialMs: 250, maxMs: 5_000, factor: 1.5 }), { signal });
  }
  throw new CertificateError("away", {
    cause: "The issuer did not complete the order within three minutes",
    remedy: "Skein retries automatically.",
  });
}

/**
 * Rotates the challenge type after each rejection: a port that is open from here may be closed to
 * the issuer.
 */
function chosen({ file }: Job, offered: readonly OfferedChallenge[], ways: readonly Way[]) {
  const possible = ways.flatMap((way) => offered.filter((each) => each.way === way));
  const challenge = possible[(file.record.failures?.refused ?? 0) % possible.length];
  if (challenge !== undefined) return challenge;
  throw new CertificateError("refused", {
    cause: `The issuer offers none of the usable challenge types: ${ways.join(", ")}`,
    remedy: "Open ports 80 and 443, or start the daemons with --dns-hook PROGRAM.",
  });
}
