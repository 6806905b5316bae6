// Passes registry credentials to the engine, and verifies them.

import {
  type RegistryLogin,
  registryOf,
  toServerAddress,
} from "../../../../../model/spec/images/registry-login.ts";
import type { LoginCheck } from "../../../container-runtime.ts";
import { type DockerEngine, extractEngineMessage } from "../docker-engine.ts";

const checkTimeoutMs = 8_000;

/** Builds the credentials for one image request. The engine does not store them. */
export function buildAuthConfig(image: string, login: RegistryLogin | undefined) {
  return login && { authconfig: { ...login, serveraddress: toServerAddress(registryOf(image)) } };
}

/**
 * Matches by text, because engines relay a registry's authentication errors under any HTTP status.
 */
export function isAuthError(reason: string): boolean {
  return /denied|unauthori[sz]ed|forbidden|credentials|authentication|incorrect username/i.test(
    reason,
  );
}

/** Matches by text, for the same reason. Such a message may mention authentication too. */
export function isRateLimitError(reason: string): boolean {
  return /too ?many ?requests|rate limit/i.test(reason);
}

/**
 * Verifies credentials through the engine, which has the certificates and proxy settings used for
 * pulls.
 */
export async function checkDockerLogin(
  engine: DockerEngine,
  registry: string,
  { login, signal }: { readonly login: RegistryLogin; readonly signal: AbortSignal },
): Promise<LoginCheck> {
  const auth = { ...login, serveraddress: toServerAddress(registry) };
  try {
    await engine.call(
      `Cannot query the registry ${registry}`,
      (abortSignal) => engine.docker.checkAuth({ ...auth, abortSignal }),
      { signal, timeoutMs: checkTimeoutMs },
    );
    return { verdict: "accepted", reason: "" };
  } catch (error) {
    signal.throwIfAborted();
    const reason = extractEngineMessage(error);
    return { verdict: isAuthError(reason) ? "refused" : "unknown", reason };
  }
}
