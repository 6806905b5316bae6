// Lets a client on the socket of a non-voter apply Secrets. Applying reads them, and a voter opens
// one only for the holder of a token.

import { signTokenProof } from "../../api/client/io/token-proof.ts";
import { decodeToken } from "../../transport/token.ts";
import type { Session } from "../session/session.ts";

const ttlMs = 600_000;

/** Creates a token if one is needed for the Secrets of these namespaces. Disposal revokes it. */
export async function createSecretReader(
  { client, signal }: Session,
  namespaces: readonly string[],
): Promise<(AsyncDisposable & { readonly proof: string }) | undefined> {
  if (namespaces.length === 0 || (await client.call("whoami", { signal })).tokenId !== null)
    return undefined;
  const self = (await client.call("listNodes", { signal })).find(({ isSelf }) => isSelf);
  if (self === undefined || self.role === "leader" || self.role === "voter") return undefined;
  const body = {
    role: "deploy" as const,
    name: "apply-secrets",
    ttlMs,
    namespaces: [...new Set(namespaces)],
  };
  const { tokenId, secret } = decodeToken(
    (await client.call("createToken", { body, signal })).token,
  );
  return {
    proof: `${tokenId}.${signTokenProof(secret, { tokenId, nodeId: self.id })}`,
    async [Symbol.asyncDispose]() {
      // If this fails, the token expires, and only this process had its key.
      await client.call("revokeToken", { params: { id: tokenId }, signal }).catch(() => undefined);
    },
  };
}
