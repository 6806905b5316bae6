// Renews the token of a context that `skein login` has saved.

import { statSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { CodedError, codeOf, messageOf } from "../../../lib/index.ts";
import { removeFileSync } from "../../../lib/io/atomic-file.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import {
  type Context,
  changeContexts,
  contextsPath,
  type Login,
  readContexts,
} from "../contexts/context-file.ts";
import { findContext, type NamedContext } from "../contexts/select-context.ts";
import { type Credential, type Dial, exchangeIdToken } from "./credential.ts";
import type { CredentialSource } from "./renewing-transport.ts";

const exchangeTimeoutMs = 20_000;
/** Longer than all requests of a renewal, so such a lock is that of a command that was killed. */
const staleLockMs = 45_000;
const lockPollMs = 50;

export function createSavedLogin(
  context: NamedContext,
  environment: NodeJS.ProcessEnv,
  dial: Dial,
): CredentialSource {
  return {
    saved: credentialOf(context),
    renew: async (current) => {
      using _ = await lockRenewal(environment);
      const latest = findContext(readContexts(environment), context.name);
      const saved = credentialOf(latest);
      // Another command may have renewed it.
      if (saved && saved.token !== current?.token && Date.now() < saved.renewAtMs) return saved;
      try {
        return await renew({ ...latest, name: context.name }, environment, dial);
      } catch (error) {
        if (codeOf(error) !== "unauthorized") throw error;
        const message = `${messageOf(error)} To sign in again: skein login ${context.name}`;
        throw new CodedError("unauthorized", message, { cause: error });
      }
    },
  };
}

/** The fields of a context for a new token. During a key rotation, that names the next CA. */
export async function toSavedFields(
  login: Pick<Login, "issuer" | "clientId" | "clientSecret" | "refreshToken">,
  { token, ...times }: Credential,
): Promise<Pick<Context, "token" | "login">> {
  const { decodeToken } = await import("../../../transport/token.ts");
  return { token, login: { ...login, ...times, fingerprint: decodeToken(token).caFingerprint } };
}

function credentialOf({ token, login }: Context): Credential | undefined {
  if (token === undefined || login === undefined) return undefined;
  return { token, renewAtMs: login.renewAtMs, expiresAtMs: login.expiresAtMs };
}

async function renew(
  { name, login }: NamedContext,
  environment: NodeJS.ProcessEnv,
  dial: Dial,
): Promise<Credential> {
  if (login?.refreshToken === undefined)
    throw new CodedError("failed", `The sign-in has ended. To sign in again: skein login ${name}`);
  const save = (fields: Partial<Context>) =>
    changeContexts(environment, (file) => {
      const contexts = { ...file.contexts, [name]: { ...findContext(file, name), ...fields } };
      return { ...file, contexts };
    });
  const { refreshTokens } = await import("./provider.ts");
  const tokens = await refreshTokens(login, login.refreshToken);
  const refreshed = { ...login, refreshToken: tokens.refreshToken ?? login.refreshToken };
  // The old refresh token is spent, even if the exchange fails.
  save({ login: refreshed });
  // The standard allows that. It is no refusal, so the current token is used until it expires.
  if (tokens.idToken === undefined) {
    const message = `${login.issuer} has sent no new ID token. To sign in again: skein login ${name}`;
    throw new CodedError("failed", message);
  }
  const cluster = { dial, fingerprint: login.fingerprint };
  const signal = timeoutSignal(exchangeTimeoutMs);
  const { credential } = await exchangeIdToken(cluster, tokens.idToken, { signal });
  save(await toSavedFields(refreshed, credential));
  return credential;
}

/** A provider ends the whole sign-in if two commands use the same refresh token. */
async function lockRenewal(environment: NodeJS.ProcessEnv): Promise<Disposable> {
  const path = `${contextsPath(environment)}.renewal`;
  for (;;) {
    try {
      writeFileSync(path, "", { flag: "wx", mode: 0o600 });
      return { [Symbol.dispose]: () => removeFileSync(path) };
    } catch (error) {
      if (codeOf(error) !== "EEXIST") throw error;
    }
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats && Math.abs(Date.now() - stats.mtimeMs) > staleLockMs) removeFileSync(path);
    else await sleep(lockPollMs);
  }
}
