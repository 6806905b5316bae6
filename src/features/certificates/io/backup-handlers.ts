import type { Handlers } from "../../../api/contract/index.ts";
import { isAcme } from "../../../model/state/certificates/wanted.ts";
import { type Envelope, httpsRules, rulesOf, storedHost } from "../../../model/state/index.ts";
import type { Submit } from "../../../node/context.ts";
import { accountKey, authorityKey, certificateKey, type SealedName } from "../../secrets/index.ts";
import type { KeyDesk } from "../../secrets/io/key-desk.ts";
import type { IssuingParts } from "../index.ts";
import { submitterFor } from "./certificate-handlers.ts";

type Restored = Parameters<Handlers["restoreHttps"]>[0]["body"];

/** A backup has what cannot be made again at will: the local authority, the account, what was ordered. */
export function backupHandlers(
  parts: IssuingParts,
  submit: Submit,
  desk: Pick<KeyDesk, "sealFor">,
): Pick<Handlers, "backupHttps" | "restoreHttps"> {
  const { state, seal } = parts;
  return {
    backupHttps: async ({ body: { publicKey } }) => {
      if (rulesOf(state.get()) < httpsRules) return {};
      const { authority, account, plainHosts = [], hosts = [] } = state.get().https ?? {};
      if (publicKey === undefined) {
        return { https: { plainHosts }, isLeftOut: (authority ?? account) !== undefined };
      }
      const locked = (name: SealedName, key: Envelope) =>
        desk.sealFor(Buffer.from(publicKey, "base64url"), name, key);
      const certificates = [...hosts].flatMap(([host, { record }]) => {
        if (record.certificate === undefined || !isAcme(record.certificate.source)) return [];
        const { source, chainPem, sinceMs, key } = record.certificate;
        return { host, source, chainPem, sinceMs, key: locked(certificateKey(host), key) };
      });
      return {
        https: {
          plainHosts,
          authority: authority && { ...authority, key: locked(authorityKey, authority.key) },
          account: account && locked(accountKey, account),
          certificates,
        },
      };
    },
    restoreHttps: async (request) => {
      const { plainHosts = [], authority, account, certificates } = request.body;
      const agree = submitterFor(request, submit);
      // Under older rules all names become plain ones with the new.
      const hasPlain = plainHosts.length > 0 && rulesOf(state.get()) >= httpsRules;
      const shared = {
        ...(hasPlain && { plainHosts }),
        ...(authority && { authority: { ...authority, key: seal(authorityKey, authority.key) } }),
        ...(account && { account: seal(accountKey, account) }),
      };
      if (Object.keys(shared).length > 0) await agree({ kind: "put_https", shared });
      const changes = restoredHosts(parts, certificates);
      if (changes.length > 0) await agree({ kind: "put_hosts", changes });
      const kept = state.get().https?.authority?.rootPem;
      return { hasOtherAuthority: authority !== undefined && authority.rootPem !== kept };
    },
  };
}

/** Those that are still good, of names that have none. */
function restoredHosts(
  { state, seal, mint, clock }: IssuingParts,
  certificates: Restored["certificates"] = [],
) {
  return certificates.flatMap(({ host, source, sinceMs, ...saved }) => {
    const { version: seen, record } = storedHost(state.get(), host);
    const pair = mint.read(`${saved.chainPem}\n${saved.key}`, host, clock.now());
    if (typeof pair === "string" || record.certificate !== undefined) return [];
    const { chainPem, untilMs, keyPem } = pair;
    const key = seal(certificateKey(host), keyPem);
    const certificate = { source, chainPem, key, sinceMs, untilMs };
    return { host, seen, record: { certificate, orderedAtMs: [sinceMs] } };
  });
}
