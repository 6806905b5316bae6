// The CLI's connection to an OpenID Connect provider, and refreshing. The two flows have their own files.

import * as oidc from "openid-client";
import type { Provider } from "../../../api/contract/cluster/oidc.ts";
import { CodedError, messageOf } from "../../../lib/index.ts";
import { isSecureUrl } from "../../../lib/secure-url.ts";
import { CliError } from "../cli-error.ts";

export type ProviderTokens = {
  readonly idToken: string | undefined;
  readonly refreshToken: string | undefined;
};

export const requestTimeoutMs = 8_000;
const standardScopes = ["openid", "offline_access", "email", "profile"];

/**
 * Some providers send groups only for that scope, and others refuse a scope that they lack.
 * Keycloak lists the scopes of all its clients, so `fallback` is for the error `invalid_scope`.
 */
export function chooseScopes(configuration: oidc.Configuration) {
  const { scopes_supported: supported = standardScopes } = configuration.serverMetadata();
  const scopes = standardScopes.filter((each) => each === "openid" || supported.includes(each));
  const standard = scopes.join(" ");
  if (!supported.includes("groups")) return { scope: standard, fallback: undefined };
  return { scope: `${standard} groups`, fallback: standard };
}

/** A proof key (PKCE, RFC 7636): only the process that has started a sign-in can finish it. */
export async function createProofKey() {
  const verifier = oidc.randomPKCECodeVerifier();
  const code_challenge = await oidc.calculatePKCECodeChallenge(verifier);
  return { verifier, challenge: { code_challenge, code_challenge_method: "S256" } };
}

/**
 * A refresh cannot be cancelled: the provider may replace the refresh token, which would then be
 * lost.
 */
export async function refreshTokens(
  provider: Provider,
  refreshToken: string,
): Promise<ProviderTokens> {
  return await callProvider(provider, (configuration) =>
    oidc.refreshTokenGrant(configuration, refreshToken),
  );
}

/** @throws CodedError `unauthorized` if the provider refuses, and `unreachable` if it fails */
export async function callProvider(
  { issuer, clientId, clientSecret }: Provider,
  call: (configuration: oidc.Configuration) => Promise<oidc.TokenEndpointResponse>,
  signal: AbortSignal = new AbortController().signal,
): Promise<ProviderTokens> {
  try {
    const isLoopback = issuer.startsWith("http:") && isSecureUrl(issuer);
    const authentication =
      clientSecret === undefined ? oidc.None() : oidc.ClientSecretPost(clientSecret);
    const configuration = await oidc.discovery(new URL(issuer), clientId, {}, authentication, {
      timeout: requestTimeoutMs / 1_000,
      execute: isLoopback ? [oidc.allowInsecureRequests] : [],
      [oidc.customFetch]: (url, request) =>
        fetch(url, {
          ...(request as RequestInit),
          signal: AbortSignal.any([signal, request.signal ?? signal]),
        }),
    });
    const { id_token: idToken, refresh_token: refreshToken } = await call(configuration);
    return { idToken, refreshToken };
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CliError) throw error;
    const reason = describeFailure(error);
    if (isRefusal(error)) {
      const message = `${issuer} has refused the sign-in (${reason}).`;
      throw new CodedError("unauthorized", message, { cause: error });
    }
    const message = `The request to ${issuer} has failed (${reason}). Try again, or use an ordinary token.`;
    throw new CodedError("unreachable", message, { cause: error });
  }
}

export function describeFailure(error: unknown): string {
  if (error instanceof oidc.ResponseBodyError || error instanceof oidc.AuthorizationResponseError)
    return [error.error, error.error_description].filter(Boolean).join(": ");
  if (error instanceof oidc.WWWAuthenticateChallengeError)
    return error.cause[0]?.parameters.error ?? "invalid_client";
  // `fetch` and the library's checks have the reason in their cause.
  const hasCause = error instanceof TypeError || error instanceof oidc.ClientError;
  return messageOf(hasCause && error.cause instanceof Error ? error.cause : error);
}

function isRefusal(error: unknown): boolean {
  if (error instanceof oidc.AuthorizationResponseError) return true;
  if (error instanceof oidc.WWWAuthenticateChallengeError) return true;
  return error instanceof oidc.ResponseBodyError && error.status !== 429 && error.status < 500;
}
