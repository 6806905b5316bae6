// The device flow (RFC 8628): the person confirms a code in a browser on any host.

import * as oidc from "openid-client";
import { CliError } from "../cli-error.ts";
import type { Session } from "../session.ts";
import { chooseScopes, createProofKey } from "./provider.ts";

export function offersDeviceFlow(configuration: oidc.Configuration): boolean {
  return configuration.serverMetadata().device_authorization_endpoint !== undefined;
}

/** Gets a code from the provider. `finish` shows it, and waits for the person's approval. */
export async function startDeviceFlow(configuration: oidc.Configuration) {
  if (!offersDeviceFlow(configuration)) {
    const { issuer } = configuration.serverMetadata();
    throw new CliError("failed", `${issuer} does not offer the device flow. Leave out --device.`);
  }
  // A client of Keycloak that requires PKCE requires it here too. Others ignore it.
  const { verifier, challenge } = await createProofKey();
  const { scope, fallback } = chooseScopes(configuration);
  const request = (scope: string) =>
    oidc.initiateDeviceAuthorization(configuration, { scope, ...challenge });
  const device = await request(scope).catch((error: unknown) => {
    const isScopeRefused =
      error instanceof oidc.ResponseBodyError && error.error === "invalid_scope";
    if (isScopeRefused && fallback !== undefined) return request(fallback);
    throw error;
  });
  return {
    finish: async ({ note, signal }: Pick<Session, "note" | "signal">) => {
      const url = device.verification_uri_complete ?? device.verification_uri;
      note(`To sign in, open ${url} and confirm the code ${device.user_code}\n`);
      const proof = { code_verifier: verifier };
      return await oidc.pollDeviceAuthorizationGrant(configuration, device, proof, { signal });
    },
  };
}
