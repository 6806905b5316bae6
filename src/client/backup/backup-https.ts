// Backs up and restores HTTPS state: the local CA, the ACME account and certificates.

import type { SavedHttps } from "../../api/contract/network/certificate-backup.ts";
import {
  accountKey,
  authorityKey,
  certificateKey,
  type SealedName,
} from "../../features/secrets/index.ts";
import { openEnvelope } from "../../features/secrets/io/envelope.ts";
import type { PassphraseLock } from "../../features/secrets/io/passphrase.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { Envelope } from "../../model/state/index.ts";
import type { BackupContext, RestoreContext } from "./context.ts";

export const httpsKeysLabel = "the HTTPS keys";
/** Batch size per request, and therefore per Raft log entry. */
const maxCertificates = 50;

export async function saveHttps(
  { client, signal }: BackupContext,
  lock: PassphraseLock | undefined,
): Promise<SavedHttps & { readonly isLeftOut?: boolean | undefined }> {
  const body = lock === undefined ? {} : { publicKey: lock.publicKey };
  return await client.call("backupHttps", { body, signal });
}

export function hasHttpsKeys({ https }: SavedHttps): boolean {
  return (https?.authority ?? https?.account) !== undefined;
}

/** Restores HTTPS state. Call it before restoring services, which would order new certificates. */
export async function restoreHttps(
  { client, signal, note }: RestoreContext,
  { https, services }: SavedHttps & { readonly services: readonly ServiceSpec[] },
  seed: Uint8Array | undefined,
): Promise<void> {
  const hosts = services.flatMap(({ ingress }) => ingress.map(({ host }) => host));
  const { plainHosts = hosts, authority, account, certificates = [] } = https ?? {};
  if (plainHosts.length > 0) {
    await client.call("restoreHttps", { body: { plainHosts }, signal });
  }
  if (seed === undefined || !hasHttpsKeys({ https })) return;
  const open = (name: SealedName, key: Envelope) => openEnvelope(name, key, seed).toString();
  const body = {
    authority: authority && { ...authority, key: open(authorityKey, authority.key) },
    account: account && open(accountKey, account),
  };
  if ((await client.call("restoreHttps", { body, signal })).hasOtherAuthority) {
    note("warning: this cluster keeps its existing local CA. To trust it: skein ca\n");
  }
  for (let first = 0; first < certificates.length; first += maxCertificates) {
    const batch = certificates
      .slice(first, first + maxCertificates)
      .map((each) => ({ ...each, key: open(certificateKey(each.host), each.key) }));
    await client.call("restoreHttps", { body: { certificates: batch }, signal });
  }
}
