// Gets the token of a CI job. Nothing is saved, because the next job on a runner may be a stranger's.

import { CodedError, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { CliError } from "../cli-error.ts";
import { type Dial, exchangeIdToken, parseFingerprint } from "./credential.ts";
import type { CredentialSource } from "./renewing-transport.ts";

/** The timeout includes the waits of a job that is rate-limited. */
const timeoutMs = 60_000;

export function createJobLogin(environment: NodeJS.ProcessEnv, dial: Dial): CredentialSource {
  const fingerprint = parseFingerprint(environment["SKEIN_FINGERPRINT"] ?? "", "SKEIN_FINGERPRINT");
  return {
    renew: async () => {
      const signal = timeoutSignal(timeoutMs);
      const idToken =
        environment["SKEIN_ID_TOKEN"]?.trim() ||
        (await requestFromGitHub(environment, fingerprint, signal));
      return (await exchangeIdToken({ dial, fingerprint }, idToken, { signal })).credential;
    },
  };
}

async function requestFromGitHub(
  environment: NodeJS.ProcessEnv,
  audience: string,
  signal: AbortSignal,
): Promise<string> {
  const url = URL.parse(environment["ACTIONS_ID_TOKEN_REQUEST_URL"] ?? "");
  if (url === null) {
    throw new CliError(
      "usage",
      "SKEIN_FINGERPRINT is set, but this job has no ID token. On GitHub Actions, give it the permission `id-token: write`. Elsewhere, set SKEIN_ID_TOKEN to a token whose audience is that fingerprint.",
    );
  }
  url.searchParams.set("audience", audience);
  const headers = { authorization: `Bearer ${environment["ACTIONS_ID_TOKEN_REQUEST_TOKEN"]}` };
  try {
    const response = await fetch(url, { headers, signal });
    if (!response.ok) throw new Error(`status ${response.status}`);
    const { value } = Object(await response.json());
    if (typeof value !== "string") throw new Error("the response has none");
    return value;
  } catch (error) {
    const message = `Cannot get an ID token from GitHub (${messageOf(error)}). Run the job again.`;
    throw new CodedError("unreachable", message, { cause: error });
  }
}
