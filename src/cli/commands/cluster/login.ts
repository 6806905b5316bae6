// Implements `skein login`.

import type { Provider } from "../../../api/contract/cluster/oidc.ts";
import { CliError } from "../../session/cli-error.ts";
import { createDial, parseHostAddress } from "../../session/connection.ts";
import { type Context, changeContexts, readContexts } from "../../session/contexts/context-file.ts";
import {
  exchangeIdToken,
  listProviders,
  parseFingerprint,
} from "../../session/login/credential.ts";
import { toSavedFields } from "../../session/login/saved-login.ts";
import { signIn } from "../../session/login/sign-in.ts";
import { type Session, show } from "../../session/session.ts";
import { noteEnvironmentOverride, splitHosts, validateContextName } from "./context.ts";

type LoginFlags = {
  readonly fingerprint?: string;
  readonly clientId?: string;
  readonly device?: boolean;
};

/** `skein login [NAME] [HOST...]`: saves the sign-in as a context, and switches to it. */
export async function login(
  session: Session,
  givenName: string | undefined,
  givenHosts: readonly string[],
  flags: LoginFlags,
): Promise<void> {
  const { environment, signal } = session;
  const { name, hosts, fingerprint, saved } = resolveTarget(session, givenName, givenHosts, flags);
  const cluster = { dial: createDial(hosts, environment), fingerprint };
  const providers = await listProviders(cluster, { signal });
  const provider = chooseProvider(providers, flags.clientId, saved?.login?.clientId);
  const { idToken, refreshToken } = await signIn(session, provider, flags);
  if (idToken === undefined) {
    const message = `${provider.issuer} has sent no ID token. Have an admin allow the scope openid there.`;
    throw new CliError("failed", message);
  }
  const { credential, holder } = await exchangeIdToken(cluster, idToken, { signal });
  const fields = await toSavedFields({ ...provider, refreshToken }, credential);
  changeContexts(environment, (file) => ({
    ...file,
    current: name,
    contexts: { ...file.contexts, [name]: { ...saved, hosts, ...fields } },
  }));
  const scope = holder.namespaces?.join(", ") ?? "all namespaces";
  show(
    session,
    { context: name, ...holder },
    () => `signed in to ${name} as ${holder.name}: role ${holder.role} for ${scope}\n`,
  );
  if (refreshToken === undefined)
    session.note(
      "warning: the provider has sent no refresh token, so you must sign in again when this token expires. Have an admin allow the scope offline_access there.\n",
    );
  noteEnvironmentOverride(session);
}

/** What is not given comes from the context's earlier sign-in. */
function resolveTarget(
  { environment }: Session,
  givenName: string | undefined,
  givenHosts: readonly string[],
  flags: LoginFlags,
) {
  const { current, contexts } = readContexts(environment);
  const name = givenName ?? (environment["SKEIN_CONTEXT"] || current);
  const saved: Context | undefined =
    name !== undefined && Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  const hosts = givenHosts.length > 0 ? splitHosts(givenHosts) : (saved?.hosts ?? []);
  const fingerprint = flags.fingerprint ?? saved?.login?.fingerprint;
  if (name === undefined || hosts.length === 0 || fingerprint === undefined) {
    throw new CliError(
      "usage",
      "The first sign-in needs a name for the context, a node's address and --fingerprint. An admin gets the fingerprint from: skein token trust ls\nFor an image registry, see: skein registry login --help",
    );
  }
  validateContextName(name);
  // The saved context may hold the only copy of its token.
  if (saved !== undefined && saved.login === undefined)
    throw new CliError("conflict", `Context "${name}" has another kind of access. Use a new name.`);
  for (const host of hosts) {
    if (host.includes("/"))
      throw new CliError("usage", "SSH and sockets need no sign-in. Write HOST or HOST:PORT");
    parseHostAddress(host);
  }
  return { name, hosts, fingerprint: parseFingerprint(fingerprint, "--fingerprint"), saved };
}

function chooseProvider(
  providers: readonly Provider[],
  wanted: string | undefined,
  earlier: string | undefined,
): Provider {
  if (providers.length === 0) {
    throw new CliError(
      "forbidden",
      "The cluster has no trust rule for people. Ask an admin for one with --client-id, or for a token.",
    );
  }
  const isOnlyChoice = wanted === undefined && providers.length === 1;
  const chosen = providers.find(({ clientId }) => isOnlyChoice || clientId === (wanted ?? earlier));
  if (chosen !== undefined) return chosen;
  const choices = providers.map(({ issuer, clientId }) => `${clientId} (${issuer})`);
  throw new CliError("usage", `Choose a provider with --client-id: ${choices.join(", ")}`);
}
