// Obtains a certificate from an ACME issuer, from the user's secrets or from the local CA.

import { type Abortable, assert } from "../../lib/index.ts";
import { CertificateError } from "../../model/state/certificates/errors.ts";
import { toStore } from "../../model/state/certificates/own-secrets.ts";
import { afterFailure, withCertificate } from "../../model/state/certificates/schedule.ts";
import { isAcme, type Wish } from "../../model/state/certificates/wanted.ts";
import {
  findVersion,
  type HostCertificate,
  sameValue,
  storedHost,
} from "../../model/state/index.ts";
import { authorityKey, certificateKey } from "../secrets/index.ts";
import { agree } from "./host-file.ts";
import { type Job, orderCertificate } from "./order.ts";
import type { IssuingParts, KeyPair } from "./parts.ts";

/** Grace period for a chain and key in separate secrets, which are updated one after the other. */
const secondSecretMs = 1_000;

/** Makes one attempt to order a certificate or load a custom one, and commits the outcome. */
export async function obtain(job: Job): Promise<void> {
  const { file, source, clock } = job;
  try {
    const pair = await (isAcme(source) ? orderCertificate(job) : ownCertificate(job));
    await file.write(withCertificate(file.record, sealed(job, job, pair)), job);
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    const record = afterFailure(file.record, error, { source, nowMs: clock.now() });
    if (!sameValue(record, file.record)) await file.write(record, job);
  }
}

async function ownCertificate(job: Job): Promise<KeyPair> {
  const { host, secrets, clock, signal } = job;
  const texts = secrets.map((name) => {
    const secret = { kind: "secret", name } as const;
    const body = findVersion(job.state.get(), secret)?.body;
    if (body?.kind === "sealed") return job.open(secret, body);
    throw new CertificateError("setup", {
      cause: `Secret ${name} not found`,
      remedy: `Create it with: skein secret set ${name} FILE`,
    });
  });
  const pair = job.mint.read(texts.join("\n"), host, clock.now());
  if (typeof pair !== "string") return pair;
  if (secrets.length > 1) await clock.sleep(secondSecretMs, { signal });
  throw new CertificateError("setup", {
    cause: `The certificate in ${secrets.join(" and ")} cannot be used: ${pair}`,
    remedy: `Store ${toStore(secrets)}`,
  });
}

/** Signs certificates for all given hosts with the local CA, in one Raft log entry. */
export async function signLocally(parts: IssuingParts, wishes: readonly Wish[], wanted: Abortable) {
  const state = parts.state.get();
  const { rootPem, key } = await ensureAuthority(parts, wanted);
  const authority = { rootPem, keyPem: parts.open(authorityKey, key) };
  const changes = [];
  for (const wish of wishes) {
    const { host } = wish;
    const pair = await parts.mint.sign(authority, host, parts.clock.now());
    const { version: seen, record } = storedHost(state, host);
    changes.push({ host, seen, record: withCertificate(record, sealed(parts, wish, pair)) });
  }
  await agree(parts, { kind: "put_hosts", changes }, wanted);
}

/**
 * Returns the local CA, creating it if needed. Any node may do so: the first one committed wins.
 */
export async function ensureAuthority(parts: IssuingParts, wanted: Abortable) {
  const { https, clusterId } = parts.state.get();
  if (https?.authority !== undefined) return https.authority;
  const { rootPem, keyPem } = await parts.mint.newAuthority(clusterId);
  const shared = { authority: { rootPem, key: parts.seal(authorityKey, keyPem) } };
  await agree(parts, { kind: "put_https", shared }, wanted);
  const agreed = parts.state.get().https?.authority;
  assert(agreed !== undefined, "the committed CA is in the state");
  return agreed;
}

function sealed(
  { seal, clock }: IssuingParts,
  { host, source }: Wish,
  { chainPem, keyPem, untilMs }: KeyPair,
): HostCertificate {
  const key = seal(certificateKey(host), keyPem);
  return { source, chainPem, key, sinceMs: clock.now(), untilMs };
}
