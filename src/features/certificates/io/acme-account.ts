// Finds or registers the ACME account, with external account binding (RFC 8555, section 7.3.4).

import acme from "acme-client";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { readFileBounded } from "../../../lib/io/bounded-file.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { Settings } from "../../../node/settings.ts";
import { bindingHint, ignoreRefused } from "./acme-requests.ts";

export type AccountSettings = Pick<Settings, "issuerEmail" | "issuerEabKid" | "issuerEabKeyFile">;

/** Must run within `callIssuer`. */
export async function openAccount(
  options: { readonly directoryUrl: string; readonly accountKey: string },
  { issuerEmail, issuerEabKid: kid, issuerEabKeyFile: keyFile }: AccountSettings,
  { requiresBinding }: { readonly requiresBinding: boolean },
) {
  const contact = issuerEmail === undefined ? {} : { contact: [`mailto:${issuerEmail}`] };
  const unbound = new acme.Client(options);
  const known = await unbound
    .createAccount({ ...contact, onlyReturnExisting: true })
    .catch(ignoreRefused);
  if (known !== undefined) return { client: unbound, account: known };

  const request = { ...contact, termsOfServiceAgreed: true };
  if (kid === undefined || keyFile === undefined) {
    if (!requiresBinding) return { client: unbound, account: await unbound.createAccount(request) };
    throw new CertificateError("setup", {
      cause:
        "The issuer requires external account binding, but the leader has no credentials for it",
      remedy: bindingHint,
    });
  }
  const externalAccountBinding = { kid, hmacKey: readBindingKey(keyFile) };
  const client = new acme.Client({ ...options, externalAccountBinding });
  const account = await client.createAccount(request).catch((error: unknown) => {
    if (codeOf(error) !== "refused") throw error;
    throw new CertificateError("refused", {
      cause: `Cannot register an account. ${messageOf(error)}`,
      remedy:
        "Check --issuer-eab-kid, --issuer-eab-key-file and --issuer-email on the leader. Some issuers accept a key only once.",
    });
  });
  return { client, account };
}

/** The key is a secret: it is read only to register, and no message quotes the file's content. */
function readBindingKey(path: string): string {
  const unusable = (why: string) =>
    new CertificateError("setup", {
      cause: `The leader's --issuer-eab-key-file ${path} ${why}`,
      remedy: "On every node, store only the issuer's HMAC key in that file.",
    });
  let key: string;
  try {
    key = readFileBounded(path).toString().trim();
  } catch (error) {
    throw unusable(`cannot be read (${codeOf(error) ?? messageOf(error)})`);
  }
  if (!/^[\w+/-]+={0,2}$/.test(key)) throw unusable("does not hold a base64url key");
  return key;
}
