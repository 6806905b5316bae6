// The authorization code flow: the provider sends the browser back to this process, with a code.

import * as oidc from "openid-client";
import { type Abortable, raceAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { chooseScopes, createProofKey, requestTimeoutMs } from "./provider.ts";
import { formatRedirectUri, listenForRedirect } from "./redirect-listener.ts";

/** Listens for the browser. The person opens `url`, and `finish` waits for their approval. */
export async function startCodeFlow(configuration: oidc.Configuration) {
  const { verifier, challenge } = await createProofKey();
  const state = oidc.randomState();
  const nonce = oidc.randomNonce();
  const { scope, fallback } = chooseScopes(configuration);
  const url = oidc.buildAuthorizationUrl(configuration, { scope, state, nonce, ...challenge });
  if (needsConsentPrompt(configuration, scope)) url.searchParams.set("prompt", "consent");
  let retryScope = fallback;
  const listener = await listenForRedirect({
    state,
    findRetry: ({ searchParams }) => {
      if (searchParams.get("error") !== "invalid_scope" || retryScope === undefined)
        return undefined;
      const retry = new URL(url);
      retry.searchParams.set("scope", retryScope);
      retryScope = undefined;
      return retry;
    },
  });
  url.searchParams.set("redirect_uri", formatRedirectUri(listener.port));
  return {
    url,
    port: listener.port,
    finish: async ({ signal }: Abortable) =>
      await oidc.authorizationCodeGrant(configuration, await raceAbort(listener.received, signal), {
        pkceCodeVerifier: verifier,
        expectedState: state,
        expectedNonce: nonce,
      }),
    [Symbol.dispose]: listener[Symbol.dispose],
  };
}

/**
 * By the standard, a provider ignores `offline_access` without this prompt. Entra ID does not, and
 * with the prompt it turns away everyone whom the tenant does not allow to give consent.
 */
function needsConsentPrompt(configuration: oidc.Configuration, scope: string): boolean {
  const isEntra = "cloud_instance_name" in configuration.serverMetadata();
  return scope.split(" ").includes("offline_access") && !isEntra;
}

/**
 * Whether the provider would show an error instead of its sign-in page. It tells only the browser
 * that it does not know a redirect URI, so the person would otherwise wait in vain.
 */
export async function isRequestRefused(url: URL, { signal }: Abortable): Promise<boolean> {
  const limit = AbortSignal.any([signal, timeoutSignal(requestTimeoutMs)]);
  try {
    let reply = await visit(url, limit);
    // Dex checks the request only after it has passed it on to its connector's page.
    const { location } = reply;
    if (location?.origin === url.origin && location.searchParams.has("redirect_uri"))
      reply = await visit(location, limit);
    if (reply.status === 400 || reply.status === 403) return true;
    const error = reply.location?.searchParams.get("error") ?? undefined;
    return error !== undefined && error !== "invalid_scope";
  } catch {
    signal.throwIfAborted();
    return false;
  }
}

async function visit(url: URL, signal: AbortSignal) {
  const { status, headers, body } = await fetch(url, { redirect: "manual", signal });
  await body?.cancel();
  const location = headers.get("location");
  return { status, location: location === null ? undefined : new URL(location, url) };
}
