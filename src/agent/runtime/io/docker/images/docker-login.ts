import {
  type RegistryLogin,
  registryOf,
  serverAddressOf,
} from "../../../../../model/spec/images/registry-login.ts";
import type { LoginCheck } from "../../../container-runtime.ts";
import { type DockerEngine, engineReasonOf } from "../docker-engine.ts";

const checkTimeoutMs = 8_000;

/** For a request about an image. The engine uses it for that request, and keeps nothing. */
export function authOf(image: string, login: RegistryLogin | undefined) {
  return login && { authconfig: { ...login, serveraddress: serverAddressOf(registryOf(image)) } };
}

/** Engines pass a registry's refusal on in its own words, and under any status. */
export function isRefusal(reason: string): boolean {
  return /denied|unauthori[sz]ed|forbidden|credentials|authentication|incorrect username/i.test(
    reason,
  );
}

/** The engine asks, as it has the certificates and the proxy by which it would pull. */
export async function checkDockerLogin(
  engine: DockerEngine,
  registry: string,
  { login, signal }: { readonly login: RegistryLogin; readonly signal: AbortSignal },
): Promise<LoginCheck> {
  const auth = { ...login, serveraddress: serverAddressOf(registry) };
  try {
    await engine.call(
      `${registry} cannot be asked`,
      (abortSignal) => engine.docker.checkAuth({ ...auth, abortSignal }),
      { signal, timeoutMs: checkTimeoutMs },
    );
    return { verdict: "accepted", reason: "" };
  } catch (error) {
    signal.throwIfAborted();
    const reason = engineReasonOf(error);
    return { verdict: isRefusal(reason) ? "refused" : "unknown", reason };
  }
}
