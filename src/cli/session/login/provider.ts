// The CLI's requests to an OpenID Connect provider: the device flow (RFC 8628), and refreshing.

import * as oidc from "openid-client";
import type { Provider } from "../../../api/contract/cluster/oidc.ts";
import { type Abortable, CodedError, messageOf } from "../../../lib/index.ts";
import { isSecureUrl } from "../../../lib/secure-url.ts";
import { CliError } from "../cli-error.ts";

type ProviderTokens = {
  readonly idToken: string | undefined;
  readonly refreshToken: string | undefined;
};

const timeoutSeconds = 8;
const standardScopes = ["openid", "offline_access", "email", "profile"];

/** Resolves when the person has approved the sign-in in a browser. */
export async function signInWithDevice(
  provider: Provider,
  { prompt, signal }: Abortable & { readonly prompt: (url: string, code: string) => void },
): Promise<ProviderTokens> {
  return await callProvider(provider, async (configuration) => {
    const metadata = configuration.serverMetadata();
    if (metadata.device_authorization_endpoint === undefined) {
      const message = `${provider.issuer} does not offer the device flow. Have an admin enable it there.`;
      throw new CliError("failed", message);
    }
    // Some providers send groups only for that scope, and others refuse a scope that they lack.
    const { scopes_supported: supported = standardScopes } = metadata;
    const scope = [...standardScopes, "groups"]
      .filter((each) => each === "openid" || supported.includes(each))
      .join(" ");
    const device = await oidc.initiateDeviceAuthorization(configuration, { scope });
    prompt(device.verification_uri_complete ?? device.verification_uri, device.user_code);
    return await oidc.pollDeviceAuthorizationGrant(configuration, device, undefined, { signal });
  });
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
async function callProvider(
  { issuer, clientId }: Provider,
  call: (configuration: oidc.Configuration) => Promise<oidc.TokenEndpointResponse>,
): Promise<ProviderTokens> {
  try {
    const isLoopback = issuer.startsWith("http:") && isSecureUrl(issuer);
    const configuration = await oidc.discovery(new URL(issuer), clientId, undefined, oidc.None(), {
      timeout: timeoutSeconds,
      execute: isLoopback ? [oidc.allowInsecureRequests] : [],
    });
    const { id_token: idToken, refresh_token: refreshToken } = await call(configuration);
    return { idToken, refreshToken };
  } catch (error) {
    if (error instanceof CliError) throw error;
    if (error instanceof oidc.ResponseBodyError && error.status !== 429 && error.status < 500) {
      const reason = [error.error, error.error_description].filter(Boolean).join(": ");
      const message = `${issuer} has refused the sign-in (${reason}).`;
      throw new CodedError("unauthorized", message, { cause: error });
    }
    // `fetch` has the reason in its cause.
    const cause = error instanceof TypeError ? (error.cause ?? error) : error;
    const message = `The request to ${issuer} has failed (${messageOf(cause)}). Try again, or use an ordinary token.`;
    throw new CodedError("unreachable", message, { cause: error });
  }
}
