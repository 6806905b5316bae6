import type { SavedHttps } from "../../api/contract/network/certificate-backup.ts";
import {
  accountKey,
  authorityKey,
  certificateKey,
  type SealedName,
} from "../../features/secrets/index.ts";
import { openEnvelope } from "../../features/secrets/io/envelope.ts";
import type { Lock } from "../../features/secrets/io/passphrase.ts";
import { codeOf } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { Envelope } from "../../model/state/index.ts";
import type { Session } from "../session/session.ts";

export const httpsKeysText = "the keys of HTTPS";
/** In one request, and so in one entry of the log. */
const maxCertificates = 50;

export async function saveHttps(
  { client, signal }: Session,
  lock: Lock | undefined,
): Promise<SavedHttps & { readonly isLeftOut?: boolean | undefined }> {
  const body = lock === undefined ? {} : { publicKey: lock.publicKey };
  return (await client.call("backupHttps", { body, signal }).catch(unlessOlder)) ?? {};
}

export function hasHttpsKeys({ https }: SavedHttps): boolean {
  return (https?.authority ?? https?.account) !== undefined;
}

/** Before the services, for which certificates would be ordered at once. */
export async function restoreHttps(
  { client, signal, note }: Session,
  { https, services }: SavedHttps & { readonly services: readonly ServiceSpec[] },
  seed: Uint8Array | undefined,
): Promise<void> {
  const hosts = services.flatMap(({ ingress }) => ingress.map(({ host }) => host));
  const { plainHosts = hosts, authority, account, certificates = [] } = https ?? {};
  if (plainHosts.length > 0) {
    await client.call("restoreHttps", { body: { plainHosts }, signal }).catch(unlessOlder);
  }
  if (seed === undefined || !hasHttpsKeys({ https })) return;
  const open = (name: SealedName, key: Envelope) => openEnvelope(name, key, seed).toString();
  const body = {
    authority: authority && { ...authority, key: open(authorityKey, authority.key) },
    account: account && open(accountKey, account),
  };
  if ((await client.call("restoreHttps", { body, signal })).hasOtherAuthority) {
    note("warning: this cluster keeps the local authority that it has. To trust it: skein ca\n");
  }
  for (let first = 0; first < certificates.length; first += maxCertificates) {
    const some = certificates
      .slice(first, first + maxCertificates)
      .map((each) => ({ ...each, key: open(certificateKey(each.host), each.key) }));
    await client.call("restoreHttps", { body: { certificates: some }, signal });
  }
}

/** An older daemon has no such route. */
function unlessOlder(error: unknown): undefined {
  if (codeOf(error) !== "not_found") throw error;
}
