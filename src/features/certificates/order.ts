// Drives an ACME order to completion, in a way that a new leader can resume.

import { type Abortable, assert, backoffMs, codeOf } from "../../lib/index.ts";
import type { DesiredCertificate } from "../../model/state/certificates/desired-certificates.ts";
import { CertificateError } from "../../model/state/certificates/errors.ts";
import {
  checkOrderRateLimit,
  dayMs,
  orderAgeMs,
  recentOrders,
  validationDeadlineMs,
} from "../../model/state/certificates/schedule.ts";
import type { HostRecord } from "../../model/state/index.ts";
import { accountKey, certificateKey } from "../secrets/index.ts";
import type { HostRecordWriter } from "./host-record-writer.ts";
import { type Issuer, type IssuingDeps, issuerTimeoutMs, type KeyPair } from "./types.ts";
import { Validation } from "./validation.ts";

export type IssuanceJob = IssuingDeps &
  DesiredCertificate &
  Abortable & { readonly writer: HostRecordWriter };

/** About three minutes. */
const maxPolls = 40;

/**
 * Orders a certificate, or resumes the order in the replicated state. An order is committed before
 * it is sent to the issuer, and is validated only once its URL is committed too.
 */
export async function orderCertificate(job: IssuanceJob): Promise<KeyPair> {
  const { host, source, writer, signal } = job;
  const { account, nextAccount } = job.state.get().https ?? {};
  assert(account !== undefined, "the account key is committed before the first order");
  const existing = writer.record.order?.source === source ? writer.record.order : undefined;
  await using validation = new Validation(job);
  if (existing?.url === undefined) await validation.plan();
  const accountKeyPem = job.open(accountKey, account);
  const nextKeyPem = nextAccount && job.open(accountKey, nextAccount);
  const issuer = await job.connect(
    { directory: source, accountKeyPem, nextKeyPem, host },
    { signal },
  );
  const order = existing ?? { source, key: job.seal(certificateKey(host), job.crypto.newKey()) };
  let url = existing?.url;
  if (url === undefined) {
    url =
      (existing && (await findLostOrder(job, issuer))) ?? (await createOrder(job, issuer, order));
    await writer.write({ ...writer.record, order: { ...order, url } }, job);
  }
  const keyPem = job.open(certificateKey(host), order.key);
  const chainPem = await completeOrder(job, issuer, { url, keyPem, validation }).catch(
    async (error: unknown) => {
      throw await validation.explainFailure(error);
    },
  );
  const pair = job.crypto.read(`${chainPem}\n${keyPem}`, host, job.clock.now());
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
async function findLostOrder(
  { clock, signal }: IssuanceJob,
  issuer: Issuer,
): Promise<string | undefined> {
  const found = await issuer.findOrder();
  if (found !== undefined) return found;
  await clock.sleep(2 * issuerTimeoutMs, { signal });
  return await issuer.findOrder();
}

async function createOrder(job: IssuanceJob, issuer: Issuer, order: HostRecord["order"]) {
  const { writer, clock } = job;
  const nowMs = clock.now();
  checkOrderRateLimit(job.state.get(), nowMs);
  const orderedAtMs = [...recentOrders(writer.record, nowMs), nowMs];
  const { order: _lost, ...before } = writer.record;
  const startedAtMs = clock.monotonic();
  await writer.write({ ...before, order, orderedAtMs }, job);
  // By now another leader may have searched for this order and concluded that it does not exist.
  if (clock.monotonic() - startedAtMs >= issuerTimeoutMs)
    throw new Error(
      `Committing the certificate order for ${job.host} took too long. Skein retries automatically.`,
    );
  const { certificate } = before;
  const replacedPem = certificate?.source === job.source ? certificate.chainPem : undefined;
  return await issuer.order(replacedPem).catch(async (error: unknown) => {
    // The issuer rejected the order, so there is no lost order to search for later.
    if (codeOf(error) === "limit") await writer.write({ ...before, orderedAtMs }, job);
    throw error;
  });
}

async function completeOrder(
  job: IssuanceJob,
  issuer: Issuer,
  order: { readonly url: string; readonly keyPem: string; readonly validation: Validation },
): Promise<string> {
  const { clock, signal, writer } = job;
  const { url, keyPem, validation } = order;
  let isPending = false;
  for (let attempt = 0; attempt < maxPolls; attempt++) {
    const status = await issuer.status(url);
    if (status.kind === "valid") return status.chainPem;
    if (status.kind === "ready") await issuer.finalize(url, keyPem);
    if (status.kind === "pending") await validation.start(issuer, status.challenges);
    isPending = status.kind === "pending";
    await clock.sleep(backoffMs(attempt, { initialMs: 250, maxMs: 5_000, factor: 1.5 }), {
      signal,
    });
  }
  if (isPending) {
    // Some issuers never reject a failed validation, but leave the order pending.
    const isOverdue = orderAgeMs(writer.record, clock.now()) >= validationDeadlineMs;
    throw validation.pendingError({ isOverdue });
  }
  throw new CertificateError("away", {
    cause: "The issuer did not complete the order within three minutes",
    remedy: "Skein retries automatically.",
  });
}
