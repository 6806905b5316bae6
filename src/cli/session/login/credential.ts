// A short-lived token, and how a client gets one for an ID token.

import { createApiClient } from "../../../api/client/io/create-client.ts";
import type { HttpTransport } from "../../../api/client/io/http-transport.ts";
import { hasReason } from "../../../api/contract/problem.ts";
import type { Abortable } from "../../../lib/index.ts";
import { CliError } from "../cli-error.ts";

/** The times are by the client's clock. */
export type Credential = {
  readonly token: string;
  /** Half way through its life, so that a stream or an exec session has the other half. */
  readonly renewAtMs: number;
  readonly expiresAtMs: number;
};

/** Connects to the cluster with a token, or anonymously to nodes with this CA. */
export type Dial = (
  token: string | { readonly caFingerprint: string },
  preferredHost?: string,
) => HttpTransport;

export type Cluster = { readonly dial: Dial; readonly fingerprint: string };

/** @throws CliError `usage` */
export function parseFingerprint(text: string, source: string): string {
  if (/^[0-9a-f]{64}$/.test(text.trim())) return text.trim();
  // The value is not quoted, because it may be a token.
  throw new CliError(
    "usage",
    `${source} must be the 64 hexadecimal digits that an admin gets from: skein token trust ls`,
  );
}

export async function listProviders({ dial, fingerprint }: Cluster, { signal }: Abortable) {
  const client = createApiClient(dial({ caFingerprint: fingerprint }));
  return await client.call("listProviders", { signal }).catch(explainMissingRoute);
}

export async function exchangeIdToken(
  { dial, fingerprint }: Cluster,
  idToken: string,
  { signal }: Abortable,
) {
  const client = createApiClient(dial({ caFingerprint: fingerprint }));
  const startMs = Date.now();
  const { token, ttlMs, ...holder } = await client
    .call("exchangeToken", { body: { idToken }, signal })
    .catch(explainMissingRoute);
  const credential = { token, renewAtMs: startMs + ttlMs / 2, expiresAtMs: startMs + ttlMs };
  return { credential, holder };
}

/** A daemon asks for a token before it says that it lacks a route. */
function explainMissingRoute(error: unknown): never {
  if (!hasReason(error, "token_refused")) throw error;
  throw new CliError(
    "unreachable",
    "The node does not offer OpenID Connect. It is still starting, or needs an upgrade.",
  );
}
